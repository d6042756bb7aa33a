// Package scaffold writes the output of pgrun init: an inventory based on a topology, its passwords, its CA and its
// JSON Schema.
package scaffold

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/command/internal/schema"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// UsageError is an error in the user's input.
type UsageError struct{ error }

func usagef(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// Cluster holds the user's choices for a new cluster.
type Cluster struct {
	Topology string
	Hosts    string // comma-separated ADDRESS or NAME=ADDRESS entries
	User     string
	Address  string // virtual IP that the balancers share
	Networks string // comma-separated
	Name     string
}

// newHost is a host of the new cluster.
type newHost struct {
	name    string
	address netip.Addr
}

// initLine matches the comment in an example that shows its pgrun init command.
var initLine = regexp.MustCompile(`(?m)^#   pgrun init .*\n`)

// Inventory returns the topology's example inventory, with the user's values substituted.
func (n Cluster) Inventory(path string) ([]byte, error) {
	example, err := openTopology(n.Topology)
	if err != nil {
		return nil, err
	}
	hosts, err := example.assignHosts(n.Hosts)
	if err != nil {
		return nil, err
	}
	if err := example.checkShared(n.Address); err != nil {
		return nil, err
	}
	networks := cmp.Or(n.Networks, networksOf(hosts))
	if networks == "" {
		return nil, usagef("--networks is missing: the hosts have public addresses, so name the networks of your clients")
	}
	values := []string{
		"-i " + example.name + ".yml", "-i " + path,
		"ansible_user: admin\n", "ansible_user: " + cmp.Or(n.User, "admin") + "\n",
		"name: " + example.cluster + "\n", "name: " + cmp.Or(n.Name, "main") + "\n",
		"networks: [10.0.0.0/24]", "networks: [" + networks + "]",
	}
	if example.shared != "" {
		values = append(values, example.shared, n.Address)
	}
	for i, h := range hosts {
		old := example.hosts[i]
		values = append(values,
			old.name+": {ansible_host: "+old.address.String()+"}", h.name+": {ansible_host: "+h.address.String()+"}",
			old.name+": {}", h.name+": {}")
	}
	text := initLine.ReplaceAllString(example.text, "")
	return []byte(strings.NewReplacer(values...).Replace(text)), nil
}

var versionLine = regexp.MustCompile(`(?m)^( +)postgres_version: .*\n`)

// Harden adds cluster.hardening to a file of a new inventory, if that file has the section.
func Harden(text []byte) []byte {
	const line = "hardening: cis    # `pgrun audit` lists what is left\n"
	return []byte(versionLine.ReplaceAllString(string(text), "${0}${1}"+line))
}

// networksOf returns the networks of the hosts, as the default for --networks. It omits public networks, which could
// admit strangers.
func networksOf(hosts []newHost) string {
	var networks []string
	for _, h := range hosts {
		length := 24
		if h.address.Is6() {
			length = 64
		}
		network := netip.PrefixFrom(h.address, length).Masked().String()
		if h.address.IsPrivate() && !slices.Contains(networks, network) {
			networks = append(networks, network)
		}
	}
	return strings.Join(networks, ", ")
}

// Write creates an inventory file, its secrets and its JSON Schema, and prints the next steps.
func Write(out io.Writer, path string, text, jsonSchema []byte) error {
	if err := createFile(path, withSchemaLine(schema.FileName, text), 0o644); err != nil {
		return err
	}
	if err := MakeAuthority(out, filepath.Dir(path)); err != nil {
		return errors.Join(err, os.Remove(path)) // the inventory is unusable without its CA
	}
	if err := makeSecrets(filepath.Dir(path), passwordFile, text); err != nil {
		return err
	}
	if err := ensureSchema(out, filepath.Dir(path), jsonSchema); err != nil {
		return err
	}
	if bytes.Contains(text, []byte("i_accept_split_brain: true")) {
		fmt.Fprintf(out, "This inventory has no fencing: if a balancer hangs, "+
			"two balancers may hold the shared address at once. To prevent that, set pacemaker.fencing in %s.\n\n", path)
	}
	_, err := fmt.Fprintf(out, "wrote %s, and what it needs: passwords in secrets/, and a CA for TLS, whose "+
		"certificate is ca.crt.\nEditors complete and check its keys with %s: see pgrun schema --help.\n"+
		"Make sure that the inventory lists your hosts, then see what would happen:\n\n  pgrun site.yml -i %s --check\n",
		path, schema.FileName, path)
	return err
}
