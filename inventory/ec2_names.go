package inventory

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/jinja"
	"gopkg.in/yaml.v3"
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
