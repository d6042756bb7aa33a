package pacemaker

import (
	"crypto/hkdf"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"net/netip"

	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

//go:embed corosync.conf.tmpl
var configText string

// page is what corosync's configuration is rendered from.
type page struct {
	Cluster string
	Nodes   []node
}

// node is a balancer.
type node struct {
	Name    string
	ID      int
	Address netip.Addr
}

func render(v *runner.View) page {
	p := page{Cluster: v.Cluster}
	for _, b := range v.Group("balancers") {
		p.Nodes = append(p.Nodes, node{b.Name, id(b), b.Address.Unmap()})
	}
	return p
}

// id is the number by which the members know a balancer: the end of its address, so that
// nobody gets another's when balancers come and go. Corosync takes 1 to 65535.
func id(p runner.Peer) int {
	end := p.Address.As16()
	return max(1, int(end[14])<<8+int(end[15]))
}

// agent returns the resource agent. It names the mover's Check, by which virtual.Former knows it for pgrun's.
func agent(v *runner.View) string {
	args := []string{`"$1"`, virtual.Socket}
	for _, p := range virtual.Others(v) {
		for _, door := range virtual.OwnDoors(p) {
			args = append(args, "'"+door+"'") // an IPv6 address has brackets
		}
	}
	return program.Script(balancer.Agent(), args...) +
		"# To ask HAProxy as this agent does: " + virtual.Pacemaker().Check + "\n"
}

// key is the text that corosync makes its keys from: it wants 128 bytes or more. Clusters
// with the same secret have different ones.
func (r *Role) key(v *runner.View) (string, error) {
	text, err := hkdf.Key(sha256.New, []byte(r.Secret.Reveal()), nil, "corosync of "+v.Cluster, 128)
	return fmt.Sprintf("%x\n", text), err
}
