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
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/aws/roster"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// hostname is an entry of hostnames.
type hostname struct {
	name, prefix namePart
	separator    string
}

// namePart is tag:KEY, an instance field or a literal string, optionally followed by Jinja filters.
type namePart struct {
	word    string
	filters expression
}

// nameFields maps each EC2 filter name that the "hostnames" option accepts to its instance variable.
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
	for _, n := range value.AsList(f.Hostnames) {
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
			f.addProblem(entry.Name, "hostnames", "%q is neither tag:KEY nor a field such as private-ip-address%s: it would "+
				"become the literal name of every instance", word, spelling.Suggest(word, slices.Sorted(maps.Keys(nameFields()))))
		}
		f.hostnames = append(f.hostnames, h)
	}
	if len(f.hostnames) == 0 {
		f.hostnames = []hostname{{name: namePart{word: "dns-name"}}, {name: namePart{word: "private-dns-name"}}}
	}
}

func (f *ec2File) namePart(n *yaml.Node) namePart {
	text, _ := f.requiredString(n, "hostnames")
	word, filters, filtered := strings.Cut(text, "|")
	if !filtered {
		return namePart{word: word}
	}
	compile := func(string) (*jinja.Expression, error) { return jinja.Compile("value |" + filters) }
	return namePart{word: strings.TrimSpace(word), filters: f.compileExpression(n, "hostnames", compile)}
}

// nameOf returns the host name of an instance, or "". It uses the first entry of the "hostnames" option that yields a
// value.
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

// validName is like nameOf, but returns "" for an invalid host name.
func (f *ec2File) validName(i aws.Instance) string {
	if name := f.nameOf(i); isValidHostName(name) {
		return name
	}
	return ""
}

func isValidHostName(name string) bool {
	return hostName.MatchString(name) && name != "all" && len(name) <= maxNameLength
}

func (f *ec2File) partOf(part namePart, id string, vars *yaml.Node) string {
	node := part.lookupValue(vars)
	if node != nil && part.filters.Expression != nil {
		var err error
		if node, err = part.filters.Eval(newMapping(jinja.Text("value"), node)); err != nil {
			f.addProblem(part.filters.at, "hostnames", "fails for the instance %s: %v", id, err)
		}
	}
	if values := value.AsList(node); len(values) > 0 && !yamlnode.IsNull(values[0]) {
		return values[0].Value
	}
	return ""
}

// lookupValue evaluates one part of a "hostnames" entry against an instance's variables. It returns nil if there is no
// value, and a list for the form tag:A,B.
func (part namePart) lookupValue(vars *yaml.Node) *yaml.Node {
	keys, tagged := strings.CutPrefix(part.word, "tag:")
	switch path := nameFields()[part.word]; {
	case path != "" && yamlnode.Has(vars, path):
		return yamlnode.Find(vars, path)
	case path != "":
		return nil
	case !tagged:
		return jinja.Text(part.word)
	}
	list := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}
	for key := range strings.SplitSeq(keys, ",") {
		key, wanted, compared := strings.Cut(key, "=")
		switch value := nodeAt(vars, []string{"tags", key}); {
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

// safeName replaces the characters that Ansible does not allow in a group name.
func safeName(name string) string { return unsafeInName.ReplaceAllString(name, "_") }

// ec2Host is an instance with its host name.
type ec2Host struct {
	name     string
	record   roster.Record
	instance Instance

	isRemembered bool
}

// selectHosts returns the instances that become inventory hosts. They are sorted by instance ID if listing is Current,
// as in Ansible, and by name otherwise.
func (f *ec2File) selectHosts(regions []ec2Region, listing Listing) []ec2Host {
	var all, hosts []ec2Host
	for _, region := range regions {
		for _, r := range region.Records {
			instance := Instance{ID: r.ID, Region: region.name, State: r.State, Absent: r.Absent != ""}
			all = append(all, ec2Host{name: f.nameOf(r.Instance), record: r, instance: instance, isRemembered: region.isGap})
		}
	}
	slices.SortFunc(all, func(a, b ec2Host) int { return cmp.Compare(a.record.ID, b.record.ID) })
	byName, taken := map[string][]ec2Host{}, map[netip.Addr]bool{}
	for _, h := range all {
		byName[h.name], taken[h.record.Address] = append(byName[h.name], h), true
	}
	for _, h := range all {
		if h.record.Listed && f.hasValidName(h) && f.isUniqueName(h, byName[h.name], listing) {
			h.instance.Former = formerAddresses(h.name, regions, taken)
			hosts = append(hosts, h)
		}
	}
	if listing != Current {
		// Sorting by name gives a replacement instance its predecessor's place in every list.
		slices.SortFunc(hosts, func(a, b ec2Host) int { return cmp.Compare(a.name, b.name) })
	}
	return hosts
}

// hasValidName reports whether an instance has a valid host name. It warns if the name is invalid, or if EC2 no longer
// lists the instance.
func (f *ec2File) hasValidName(h ec2Host) bool {
	switch {
	case h.name == "":
		f.addWarning(f.Hostnames, "", "the instance %s in %s is left out: the \"hostnames\" option yields no name for it",
			h.record.ID, h.instance.Region)
		return false
	case !isValidHostName(h.name):
		f.addWarning(f.Hostnames, "", "the instance %s in %s is left out: %q is not a valid host name (allowed: letters, "+
			"digits, . _ and -)",
			h.record.ID, h.instance.Region, h.name)
		return false
	case h.instance.Absent:
		f.addWarning(f.Filters, "", "%s (instance %s) is no longer listed: %s; it stays in the inventory, since it may "+
			"still be running. To drop it, either terminate it or %s",
			h.name, h.record.ID, h.record.Absent, excludeHint(h.record.ID))
	}
	return true
}

// isUniqueName reports whether h is the only instance with its name, among the instances that may be running.
func (f *ec2File) isUniqueName(h ec2Host, sameName []ec2Host, listing Listing) bool {
	for _, other := range sameName {
		switch {
		case other.record.ID == h.record.ID, other.record.State == aws.Terminated:
		case h.record.State == aws.Terminated: // the filters include terminated instances
			return false
		case listing == Current && !other.record.Listed:
			f.addWarning(f.Hostnames, "", "%s", duplicateNameMessage(h.name, h.instance, other.instance))
		case other.record.Listed && other.record.ID < h.record.ID: // already reported for the other instance
			return false
		default:
			f.addProblem(f.Hostnames, "", "%s", duplicateNameMessage(h.name, h.instance, other.instance))
			return false
		}
	}
	return true
}

// formerAddresses returns the addresses that terminated instances of this name had, except addresses that another
// instance now uses.
func formerAddresses(name string, regions []ec2Region, taken map[netip.Addr]bool) []netip.Addr {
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
