package inventory

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/inventory/internal/roster"
)

// hostname is an entry of hostnames.
type hostname struct {
	name, prefix namePart
	separator    string
}

// namePart is tag:..., a field of the instance, or literal text, optionally with Jinja's filters.
type namePart struct {
	word    string
	filters expression
}

// nameFields returns the variables that hostnames may name, by the names of their filters in EC2.
func nameFields() map[string]string {
	return map[string]string{
		"dns-name": "public_dns_name", "private-dns-name": "private_dns_name", "ip-address": "public_ip_address",
		"private-ip-address": "private_ip_address", "instance-id": "instance_id", "instance-type": "instance_type",
		"availability-zone": "placement.availability_zone", "architecture": "architecture", "image-id": "image_id",
		"key-name": "key_name", "subnet-id": "subnet_id", "vpc-id": "vpc_id", "owner-id": "owner_id",
		"network-interface.addresses.private-ip-address": "network_interfaces[0].private_ip_address",
		"network-interface.association.public-ip":        "network_interfaces[0].association.public_ip",
		"network-interface.private-dns-name":             "network_interfaces[0].private_dns_name",
	}
}

func (f *ec2File) decodeHostnames() {
	for _, n := range items(f.Hostnames) {
		entry := struct {
			Name      *yaml.Node `yaml:"name"`
			Prefix    *yaml.Node `yaml:"prefix"`
			Separator string     `yaml:"separator"`
		}{Name: n, Separator: "_"}
		if n.Kind == yaml.MappingNode {
			entry.Name = nil
			config.Decode(f.files, n, &entry, "hostnames", f.problems)
		}
		if entry.Name == nil {
			f.problems.Missing(f.files.Pos(n), "hostnames.name", "is missing: write {name: tag:Name}, for example")
			continue
		}
		h := hostname{name: f.namePart(entry.Name), separator: entry.Separator}
		if entry.Prefix != nil {
			h.prefix = f.namePart(entry.Prefix)
		} else if word := h.name.word; word != "" && !strings.HasPrefix(word, "tag:") && nameFields()[word] == "" {
			f.problem(entry.Name, "hostnames", "%q is neither tag:KEY nor a field such as private-ip-address%s: all "+
				"instances would have this name", word, config.Suggest(word, slices.Sorted(maps.Keys(nameFields()))))
		}
		f.hostnames = append(f.hostnames, h)
	}
	if len(f.hostnames) == 0 {
		f.hostnames = []hostname{{name: namePart{word: "dns-name"}}, {name: namePart{word: "private-dns-name"}}}
	}
}

func (f *ec2File) namePart(n *yaml.Node) namePart {
	text, _ := f.text(n, "hostnames")
	word, filters, filtered := strings.Cut(text, "|")
	if !filtered {
		return namePart{word: word}
	}
	compile := func(string) (*jinja.Expression, error) { return jinja.Compile("value |" + filters) }
	return namePart{word: strings.TrimSpace(word), filters: f.compile(n, "hostnames", compile)}
}

// nameOf returns the first name that an instance has a value for, or "".
func (f *ec2File) nameOf(i aws.Instance) string {
	vars := i.Vars()
	for _, h := range f.hostnames {
		name := f.partOf(h.name, i.ID, vars)
		if name == "" {
			continue
		}
		if prefix := f.partOf(h.prefix, i.ID, vars); prefix != "" {
			name = prefix + h.separator + name
		}
		if strings.Contains(name, ":") {
			return safeName(name)
		}
		return name
	}
	return ""
}

// validName is nameOf, and "" for a name that no host can have.
func (f *ec2File) validName(i aws.Instance) string {
	if name := f.nameOf(i); namesHost(name) {
		return name
	}
	return ""
}

func namesHost(name string) bool {
	return hostName.MatchString(name) && name != "all" && len(name) <= longestName
}

func (f *ec2File) partOf(part namePart, id string, vars *yaml.Node) string {
	value := part.value(vars)
	if value != nil && part.filters.Expression != nil {
		var err error
		if value, err = part.filters.Eval(mapping(jinja.Text("value"), value)); err != nil {
			f.problem(part.filters.at, "hostnames", "fails for the instance %s: %v", id, err)
		}
	}
	if values := items(value); len(values) > 0 && !config.IsNull(values[0]) {
		return values[0].Value
	}
	return ""
}

// value returns nil if the instance has none, and a list for tag:A,B.
func (part namePart) value(vars *yaml.Node) *yaml.Node {
	keys, tagged := strings.CutPrefix(part.word, "tag:")
	switch path := nameFields()[part.word]; {
	case path != "" && config.Has(vars, path):
		return config.Find(vars, path)
	case path != "":
		return nil
	case !tagged:
		return jinja.Text(part.word)
	}
	list := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}
	for key := range strings.SplitSeq(keys, ",") {
		key, wanted, compared := strings.Cut(key, "=")
		switch value := exact(vars, []string{"tags", key}); {
		case value == nil:
		case compared && value.Value == wanted:
			list.Content = append(list.Content, jinja.Text(key+"_"+wanted))
		case !compared && value.Value != "":
			list.Content = append(list.Content, value)
		}
	}
	return firstOrAll(list, strings.Contains(keys, ","))
}

func firstOrAll(list *yaml.Node, all bool) *yaml.Node {
	switch {
	case len(list.Content) == 0:
		return nil
	case all:
		return list
	}
	return list.Content[0]
}

var unsafeInName = regexp.MustCompile(`^\d|\W`)

// safeName replaces what Ansible does not allow in the name of a group.
func safeName(name string) string { return unsafeInName.ReplaceAllString(name, "_") }

// ec2Host is an instance with the name of its host.
type ec2Host struct {
	name     string
	record   roster.Record
	instance Instance
}

// hosts returns the instances that are hosts. They are sorted by name, so that a successor takes its
// predecessor's place in every list; for Current by ID, as in Ansible.
func (f *ec2File) hosts(regions []ec2Region, listing Listing) []ec2Host {
	var all, hosts []ec2Host
	for _, region := range regions {
		for _, r := range region.Records {
			instance := Instance{ID: r.ID, Region: region.name, State: r.State, Absent: r.Absent != ""}
			all = append(all, ec2Host{name: f.nameOf(r.Instance), record: r, instance: instance})
		}
	}
	slices.SortFunc(all, func(a, b ec2Host) int { return cmp.Compare(a.record.ID, b.record.ID) })
	byName, taken := map[string][]ec2Host{}, map[netip.Addr]bool{}
	for _, h := range all {
		byName[h.name], taken[h.record.Address] = append(byName[h.name], h), true
	}
	for _, h := range all {
		if h.record.Listed && f.named(h) && f.alone(h, byName[h.name], listing) {
			h.instance.Former = former(h.name, regions, taken)
			hosts = append(hosts, h)
		}
	}
	if listing != Current {
		slices.SortFunc(hosts, func(a, b ec2Host) int { return cmp.Compare(a.name, b.name) })
	}
	return hosts
}

// named reports whether an instance has a name that a host can have. It warns of one that is kept.
func (f *ec2File) named(h ec2Host) bool {
	switch {
	case h.name == "":
		f.warn(f.Hostnames, "", "the instance %s in %s is left out: it has none of the names in hostnames",
			h.record.ID, h.instance.Region)
		return false
	case !namesHost(h.name):
		f.warn(f.Hostnames, "", "the instance %s in %s is left out: %q cannot name a host (letters, digits, . _ and -)",
			h.record.ID, h.instance.Region, h.name)
		return false
	case h.instance.Absent:
		f.warn(f.Filters, "", "%s (instance %s) is no longer listed: %s; it stays in the inventory, since it may "+
			"still run; to drop it, terminate it, or %s", h.name, h.record.ID, h.record.Absent, excluding(h.record.ID))
	}
	return true
}

// alone reports whether no other instance of a host's name may run.
func (f *ec2File) alone(h ec2Host, sameName []ec2Host, listing Listing) bool {
	for _, other := range sameName {
		switch {
		case other.record.ID == h.record.ID, other.record.State == aws.Terminated:
		case h.record.State == aws.Terminated: // the filters ask for those
			return false
		case listing == Current && !other.record.Listed:
			f.warn(f.Hostnames, "", "%s", namesakes(h.name, h.instance, other.instance))
		case other.record.Listed && other.record.ID < h.record.ID: // it was told there
			return false
		default:
			f.problem(f.Hostnames, "", "%s", namesakes(h.name, h.instance, other.instance))
			return false
		}
	}
	return true
}

// former returns the addresses that ended instances of a name had, and no other has now.
func former(name string, regions []ec2Region, taken map[netip.Addr]bool) []netip.Addr {
	var addresses []netip.Addr
	for _, region := range regions {
		for _, gone := range region.Gone {
			if gone.Name == name && !taken[gone.Address] && !slices.Contains(addresses, gone.Address) {
				addresses = append(addresses, gone.Address)
			}
		}
	}
	return addresses
}
