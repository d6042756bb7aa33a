package pacemaker

import (
	"crypto/hkdf"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"net/netip"

	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

//go:embed corosync.conf.tmpl
var configText string

// templateData is the input of corosync's configuration template.
type templateData struct {
	Cluster string
	Nodes   []node
}

// node is a balancer.
type node struct {
	Name    string
	ID      int
	Address netip.Addr
}

func buildTemplateData(v *runner.View) templateData {
	p := templateData{Cluster: v.Cluster}
	for _, b := range v.Group("balancers") {
		p.Nodes = append(p.Nodes, node{b.Name, nodeID(b), b.Address.Unmap()})
	}
	return p
}

// nodeID returns a balancer's corosync node ID: the last two bytes of its address, so that no ID is reused as balancers
// come and go. Corosync accepts 1 to 65535.
func nodeID(p runner.Peer) int {
	end := p.Address.As16()
	return max(1, int(end[14])<<8+int(end[15]))
}

// agentScript returns the script of the Pacemaker resource agent that monitors HAProxy.
func agentScript(v *runner.View) string {
	args := []string{`"$1"`, virtual.Socket}
	for _, p := range virtual.Others(v) {
		for _, endpoint := range virtual.OwnDoors(p) {
			args = append(args, quote.Shell(endpoint)) // an IPv6 address has brackets
		}
	}
	for _, arg := range pooling.ListCheckArgs(v) {
		args = append(args, quote.Shell(arg))
	}
	// Keep the path in the script's last line: virtual.Former recognizes pgrun's agent by that path.
	return program.Script(balancer.Agent(), args...) +
		"# To ask HAProxy as this agent does: " + virtual.Pacemaker().Check + "\n"
}

// deriveAuthkey returns corosync's authkey, which must have at least 128 bytes. Each cluster gets a different key, even
// if clusters share a secret.
func (r *Role) deriveAuthkey(v *runner.View) (string, error) {
	text, err := hkdf.Key(sha256.New, []byte(r.Secret.Reveal()), nil, "corosync of "+v.Cluster, 128)
	return fmt.Sprintf("%x\n", text), err
}
