// Package scaffold writes the output of pgrun init: an inventory based on a topology, its passwords, its CA and its
// JSON Schema.
package scaffold

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/modules/quote"
)

// UsageError is an error in the user's input.
type UsageError struct{ error }

func (e UsageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// Cluster holds the user's choices for a new cluster.
type Cluster struct {
	Topology string
	Hosts    string // comma-separated ADDRESS or NAME=ADDRESS entries
	User     string
	Address  string // virtual IP that the balancers share, or none
	Networks string // comma-separated
	Name     string
	Database string
	Key      string // path of the private key for SSH
	Backup   Backup
}

// isNone reports whether the user has declined a virtual IP or backups.
func isNone(answer string) bool { return strings.EqualFold(answer, "none") }

// newHost is a host of the new cluster.
type newHost struct {
	name    string
	address netip.Addr
}

// initLine matches the comment in an example that shows its pgrun init command.
var initLine = regexp.MustCompile(`(?m)^#   pgrun init .*\n`)

// Inventory returns the topology's example inventory, with the user's values substituted.
func (n Cluster) Inventory(path string) ([]byte, error) {
	if err := n.checkText(path); err != nil {
		return nil, err
	}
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
	networks := lists.Join(splitList(cmp.Or(n.Networks, networksOf(hosts))), ", ", formatScalar)
	if networks == "" {
		return nil, usagef("--networks is missing: the hosts have public addresses, so name the networks of your clients")
	}
	keyLine, err := formatKeyLine(n.Key)
	if err != nil {
		return nil, err
	}
	database := formatScalar(cmp.Or(n.Database, "app"))
	values := []string{
		"-i " + example.name + ".yml", "-i " + quote.ShellIfNeeded(path),
		"ansible_user: admin\n", "ansible_user: " + formatScalar(cmp.Or(n.User, "admin")) + "\n" + keyLine,
		"- name: app\n", "- name: " + database + "\n",
		"{name: app, owner:", "{name: " + database + ", owner:",
		"name: " + example.cluster + "\n", "name: " + formatScalar(cmp.Or(n.Name, "main")) + "\n",
		"networks: [10.0.0.0/24]", "networks: [" + networks + "]",
	}
	text := initLine.ReplaceAllString(example.text, "")
	if isNone(n.Address) {
		text = removeVirtualIP(text)
	} else if example.shared != "" {
		values = append(values, "["+example.shared+"]", "["+lists.Join(splitList(n.Address), ", ", formatScalar)+"]",
			example.shared, n.Address)
	}
	for i, h := range hosts {
		old := example.hosts[i]
		values = append(values, formatHost(old), formatHost(h), old.name+": {}", escape.YAMLScalar(h.name)+": {}")
	}
	text, err = n.Backup.addTo(strings.NewReplacer(values...).Replace(text), example, hosts)
	return []byte(text), err
}

var (
	virtualIPSection = regexp.MustCompile(`(?m)^( {8})(?:keepalived|pacemaker):.*\n(?: {10}.*\n)*`)
	virtualIPComment = regexp.MustCompile(`share the address [0-9.]+[0-9]`)
)

func removeVirtualIP(text string) string {
	return virtualIPSection.ReplaceAllString(virtualIPComment.ReplaceAllString(text, "share no address"),
		"${1}# There is no virtual IP: clients name all balancers, as `pgrun connect` prints.\n")
}

// formatKeyLine returns the inventory's line for a private key, or "" without one. A path below ~ stays as it is, so
// that it fits other users too. Any other becomes absolute, since later runs may start in another directory.
func formatKeyLine(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	file, err := filepath.Abs(path)
	if rest, isInHome := strings.CutPrefix(path, "~/"); isInHome {
		file, err = os.UserHomeDir()
		file = filepath.Join(file, rest)
	} else {
		path = file
	}
	if err != nil {
		return "", usagef("--private-key: %v", err)
	}
	info, err := os.Stat(file)
	if err != nil {
		return "", usagef("--private-key: %v", err)
	}
	if info.IsDir() {
		return "", usagef("--private-key: %s is a directory: give the key's file, such as ~/.ssh/id_ed25519", path)
	}
	return "    ansible_ssh_private_key_file: " + formatScalar(path) + "\n", nil
}

// formatScalar returns the user's value for a line of the inventory, where it must not be taken for a template.
func formatScalar(value string) string {
	if yamlnode.IsTemplate(&yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}) {
		return "!unsafe " + escape.YAMLScalar(value)
	}
	return escape.YAMLScalar(value)
}

// formatHost returns a host's entry in the inventory.
func formatHost(h newHost) string {
	return escape.YAMLScalar(h.name) + ": {ansible_host: " + formatScalar(h.address.String()) + "}"
}

func splitList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// checkText refuses what an inventory cannot hold. The path of the inventory is repeated in its comments.
func (n Cluster) checkText(path string) error {
	for _, value := range []string{
		path, n.Hosts, n.User, n.Address, n.Networks, n.Name, n.Database, n.Key,
		n.Backup.Target, n.Backup.Region, n.Backup.Endpoint,
	} {
		if !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl) {
			return usagef("%q has a control character, or is not UTF-8: type it again", value)
		}
	}
	return nil
}

func insertAfter(text string, line *regexp.Regexp, added string) string {
	found := line.FindString(text)
	return strings.Replace(text, found, found+added, 1)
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
