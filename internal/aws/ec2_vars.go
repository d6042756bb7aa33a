package aws

import (
	"cmp"
	"encoding/xml"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// element is any element of EC2's XML.
type element struct {
	XMLName  xml.Name
	Text     string    `xml:",chardata"`
	Children []element `xml:",any"`
}

// Vars returns the fields of an instance with the names and types that Ansible uses.
func (i Instance) Vars() *yaml.Node {
	var root element
	_ = xml.Unmarshal([]byte("<instance>"+i.XML+"</instance>"), &root) // already parsed successfully when it was received
	root.Children = slices.DeleteFunc(root.Children, func(e element) bool { return e.XMLName.Local == "tagSet" })
	vars, tags := root.toMapping(), &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
	seen := map[string]bool{}
	for _, tag := range i.Tags {
		if !seen[tag.Key] {
			tags.Content = append(tags.Content, jinja.Text(tag.Key), jinja.Text(tag.Value))
		}
		seen[tag.Key] = true
	}
	addEntry(vars, "tags", tags)
	addEntry(vars, "ec2_tags", tags)
	addEntry(vars, "owner_id", jinja.Text(i.Reservation.Owner))
	addEntry(vars, "requester_id", jinja.Text(i.Reservation.Requester))
	addEntry(vars, "reservation_id", jinja.Text(i.Reservation.ID))
	return vars
}

func addEntry(mapping *yaml.Node, name string, value *yaml.Node) {
	key := jinja.Text(name)
	key.Style = 0
	mapping.Content = append(mapping.Content, key, value)
}

func (e element) toMapping() *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
	seen := map[string]bool{}
	for _, child := range e.Children {
		name := ansibleVarName(e.XMLName.Local, child.XMLName.Local)
		if !seen[name] {
			addEntry(n, name, child.toNode(e.XMLName.Local))
		}
		if zone := child.Text; name == "availability_zone" && zone != "" && !seen[name] {
			addEntry(n, "region", jinja.Text(zone[:len(zone)-1]))
		}
		seen[name] = true
	}
	return n
}

var (
	listField    = regexp.MustCompile(`Set$|^(blockDeviceMapping|productCodes)$`)
	numberField  = regexp.MustCompile(`(Index|Count|Limit|Number|PerCore|Timeout)$|^instanceState\.code$`)
	textField    = regexp.MustCompile(`(Name|Token|description)$`)
	wordBoundary = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	afterAcronym = regexp.MustCompile(`([A-Z])([A-Z][a-z])`)
	digits       = regexp.MustCompile(`^[0-9]{1,9}$`)
)

func (e element) toNode(parent string) *yaml.Node {
	name := e.XMLName.Local
	switch {
	case listField.MatchString(name):
		list := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}
		for _, item := range e.Children {
			list.Content = append(list.Content, item.toNode(name))
		}
		return list
	case len(e.Children) > 0:
		return e.toMapping()
	case numberField.MatchString(parent+"."+name) && digits.MatchString(e.Text):
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!int", Value: e.Text}
	case (e.Text == "true" || e.Text == "false") && !textField.MatchString(name):
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: e.Text}
	}
	if at, err := time.Parse(time.RFC3339, e.Text); err == nil && strings.HasSuffix(name, "Time") {
		return jinja.Text(at.Format("2006-01-02T15:04:05-07:00"))
	}
	return jinja.Text(e.Text)
}

// ansibleVarName returns Ansible's name for a field: the Python SDK's name in snake case.
func ansibleVarName(parent, field string) string {
	if parent == "instance" {
		field = cmp.Or(map[string]string{
			"instanceState": "state", "dnsName": "publicDnsName", "ipAddress": "publicIpAddress",
			"reason": "stateTransitionReason", "groupSet": "securityGroups", "blockDeviceMapping": "blockDeviceMappings",
		}[field], field)
	}
	if stem, ok := strings.CutSuffix(field, "Set"); ok {
		field = strings.Replace(strings.TrimSuffix(stem, "s")+"s", "Prefixs", "Prefixes", 1)
	}
	return strings.ToLower(wordBoundary.ReplaceAllString(afterAcronym.ReplaceAllString(field, "${1}_$2"), "${1}_$2"))
}
