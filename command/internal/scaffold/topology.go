package scaffold

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
)

// topology is an example inventory that serves as the template for a new one.
type topology struct {
	name, text string
	cluster    string
	hosts      []newHost  // in file order
	groups     [][]string // groups of each host
	shared     string     // the address that the balancers share, or ""
}

var sharedAddress = regexp.MustCompile(`virtual_ips: \[([0-9.]+)\]`)

// Topologies returns the names of the examples that describe one cluster.
func Topologies() []string {
	return slices.DeleteFunc(playbooks.Examples(), func(name string) bool { return name == "two-regions" })
}

func openTopology(name string) (*topology, error) {
	text, err := playbooks.Example(name)
	if !slices.Contains(Topologies(), name) {
		return nil, usagef("--topology must be one of: %s, %s", strings.Join(Topologies(), ", "), AWSTopology)
	}
	if err != nil {
		return nil, err
	}
	t := &topology{name: name, text: string(text)}
	problems := &config.Problems{}
	for _, h := range inventory.Parse(name+".yml", text, problems).Hosts {
		_, address := yamlnode.Get(h.Vars, "ansible_host")
		_, cluster := yamlnode.Get(h.Section("cluster"), "name")
		t.cluster = cluster.Value
		t.hosts = append(t.hosts, newHost{h.Name, netip.MustParseAddr(address.Value)})
		t.groups = append(t.groups, h.Groups)
	}
	if found := sharedAddress.FindStringSubmatch(t.text); found != nil {
		t.shared = found[1]
	}
	return t, problems.Err()
}

// assignHosts parses the value of --hosts, and assigns its addresses and optional names to the topology's hosts.
func (t *topology) assignHosts(list string) ([]newHost, error) {
	entries := splitList(list)
	if len(entries) != len(t.hosts) {
		return nil, usagef("--hosts: the topology %s needs %d hosts, not %d, in this order: %s", t.name, len(t.hosts),
			len(entries), t.describeHosts())
	}
	hosts := slices.Clone(t.hosts)
	for i, entry := range entries {
		name, address, named := strings.Cut(entry, "=")
		if named {
			hosts[i].name = name
		} else {
			address = entry
		}
		var err error
		if hosts[i].address, err = netip.ParseAddr(address); err != nil {
			return nil, usagef("--hosts: %q is not an IP address, but the hosts reach each other by IP address: "+
				"give the address, such as %s=%s", address, hosts[i].name, t.hosts[i].address)
		}
	}
	return hosts, nil
}

// checkShared validates --address. The flag is required if the topology's balancers share a virtual IP address, and
// can only be none otherwise.
func (t *topology) checkShared(address string) error {
	switch {
	case t.shared == "" && address != "" && !isNone(address):
		return usagef("--address: the topology %s has no virtual IP address: leave the flag out", t.name)
	case t.shared != "" && address == "":
		return usagef("--address is missing: the balancers of the topology %s share an address, "+
			"so give an unused IP address in their network; or give none on cloud hosts, which cannot share one", t.name)
	case address != "" && !isNone(address) && !strings.ContainsAny(address, ".:"):
		return usagef("--address: %q is not an IP address: give an unused one of the balancers' network, or none", address)
	}
	return nil
}

// summary returns a short description of the topology: the first comment in its example inventory, up to the colon.
func (t *topology) summary() string {
	text, _, _ := strings.Cut(strings.TrimPrefix(t.text, "# "), ":")
	return text
}

func (t *topology) hostNames() string {
	return lists.Join(t.hosts, " ", func(h newHost) string { return h.name })
}

func (t *topology) hostAddresses() string {
	return lists.Join(t.hosts, ",", func(h newHost) string { return h.address.String() })
}

// describeHosts returns the host names with their groups: "db1 db2 (etcd, postgres), lb1 (balancers)".
func (t *topology) describeHosts() string {
	var b strings.Builder
	for i, h := range t.hosts {
		b.WriteString(h.name)
		switch {
		case i+1 < len(t.hosts) && slices.Equal(t.groups[i], t.groups[i+1]):
			b.WriteString(" ")
		case i+1 < len(t.hosts):
			fmt.Fprintf(&b, " (%s), ", strings.Join(t.groups[i], ", "))
		default:
			fmt.Fprintf(&b, " (%s)", strings.Join(t.groups[i], ", "))
		}
	}
	return b.String()
}

func (t *topology) hasBackupHost() bool { return slices.Contains(slices.Concat(t.groups...), "backup") }
