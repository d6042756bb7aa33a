// Package schema builds the JSON Schema of the inventory, which editors use to complete, explain and check keys.
//
// The schema never refuses what pgrun accepts. An editor validates a value without its tag and before templates are
// rendered, so every value may also be null or a template, and a secret may be a string or a list.
package schema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

const (
	// FileName is the file that init writes the schema to.
	FileName = "inventory.schema.json"
	// Variables is the part of the schema that describes a file in group_vars or host_vars.
	Variables = "#/definitions/variables"

	group = "#/definitions/group"
	// draft is the newest that all versions of yaml-language-server read.
	draft = "http://json-schema.org/draft-07/schema#"
)

// node is a schema. A keyword applies only to values of its own type, so one node can describe several notations of a
// value. Editors complete the first of Types.
type node struct {
	Draft       string          `json:"$schema,omitempty"`
	Comment     string          `json:"$comment,omitempty"`
	Ref         string          `json:"$ref,omitempty"`
	Description string          `json:"description,omitempty"`
	Types       []string        `json:"type,omitempty"`
	Default     json.RawMessage `json:"default,omitempty"`
	Examples    []string        `json:"examples,omitempty"`
	Minimum     *int            `json:"minimum,omitempty"`
	Maximum     *int            `json:"maximum,omitempty"`
	Pattern     string          `json:"pattern,omitempty"`
	// PatternError is an extension: yaml-language-server shows it instead of the pattern.
	PatternError string           `json:"patternErrorMessage,omitempty"`
	Items        *node            `json:"items,omitempty"`
	Properties   map[string]*node `json:"properties,omitempty"`
	Others       *otherKeys       `json:"additionalProperties,omitempty"`
	Definitions  map[string]*node `json:"definitions,omitempty"`
}

// otherKeys describes the values of the keys that a mapping does not name. Without values, such keys are refused.
type otherKeys struct{ values *node }

func (o otherKeys) MarshalJSON() ([]byte, error) {
	if o.values == nil {
		return []byte("false"), nil
	}
	return encodeJSON(o.values)
}

// Build returns the schema of an inventory for the roles of a registry. version is that of pgrun.
func Build(registry runner.Registry, version string) ([]byte, error) {
	// With a reference to Variables, yaml-language-server adds the root's keywords that the definition lacks. So the root
	// must have none that Variables does not set too.
	root := describeGroups(registry)
	root.Draft = draft
	root.Comment = fmt.Sprintf("Written by pgrun %s. After an upgrade, run: pgrun schema > %s", version, FileName)
	root.Description = "An inventory of pgrun: a mapping of groups."
	root.Properties["all"] = &node{Ref: group, Description: "The group of all hosts."}
	root.Definitions = map[string]*node{"group": describeGroup(registry), "variables": describeVariables(registry)}
	text, err := encodeJSON(root)
	if err != nil {
		return nil, fmt.Errorf("cannot encode the inventory's schema: %w", err)
	}
	return text, nil
}

func encodeJSON(n *node) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	err := encoder.Encode(n)
	return text.Bytes(), err
}

// describeGroups describes a mapping of groups. It names those that roles run on, so that editors offer them.
func describeGroups(registry runner.Registry) *node {
	// These two roles run on other hosts too, so the registry gives them no group.
	roles := map[string][]string{"backup": {"pgbackrest's repository"}, "monitor": {"pgmonitor's Prometheus"}}
	for _, entry := range registry {
		if entry.Group != "" {
			roles[entry.Group] = append(roles[entry.Group], entry.Name)
		}
	}
	groups := &node{Types: []string{"object", "null"}, Properties: map[string]*node{},
		Others: &otherKeys{&node{Ref: group}}}
	for name, list := range roles {
		groups.Properties[name] = &node{Ref: group, Description: "The hosts for " + strings.Join(list, ", ") + "."}
	}
	return groups
}

func describeGroup(registry runner.Registry) *node {
	mappingOrName := []string{"object", "string", "number", "boolean", "null"} // as in Ansible, `hosts: db1` is valid
	children := describeGroups(registry)
	children.Types, children.Description = mappingOrName, "The groups whose hosts belong to this one too."
	return &node{Types: []string{"object", "null"}, Others: &otherKeys{}, Properties: map[string]*node{
		"children": children,
		"hosts": {Types: mappingOrName, Others: &otherKeys{&node{Ref: Variables}},
			Description: `The group's hosts, each with its variables. A name may be a range, such as "db[1:3]".`},
		"vars": {Ref: Variables, Description: "The variables of the group's hosts."},
	}}
}

// describeVariables describes the variables of a host or group. Any name is valid, since tasks may read it.
func describeVariables(registry runner.Registry) *node {
	variables := &node{
		Description: "Variables: the sections of roles, how to reach a host, and your own.",
		Types:       []string{"object", "null"}, Properties: describeHostVariables(), Others: &otherKeys{&node{}},
	}
	for _, entry := range registry {
		reference := readReference(entry.Name)
		d := describer{role: entry.Name, explanations: reference.keys, choices: listChoices()}
		section := d.describeValue(reflect.ValueOf(entry.New()), "", true)
		section.Description = reference.about
		variables.Properties[entry.Name] = section
	}
	return variables
}

// describeHostVariables describes the usual variables that are no role's section.
func describeHostVariables() map[string]*node {
	text := func(about string) *node { return &node{Types: scalarTypes(), Description: about} }
	// There is no pattern, because these may also come from a tag.
	number := func(about string) *node {
		return &node{Types: []string{"integer", "string", "null"}, Description: about}
	}
	secret := func(about string) *node {
		return &node{Types: append(scalarTypes(), "array"), Description: about + " It is a secret, such as !env NAME."}
	}
	return map[string]*node{
		"address": text("The IP address at which the cluster's other hosts reach this one. The default is ansible_host."),
		"custom":  {Description: "Your own variables, for templates and tasks. pgrun does not check them."},

		"ansible_host":                 text("The address or DNS name for SSH. The default is the host's name."),
		"ansible_port":                 number("The port for SSH. The default is that of ~/.ssh/config, or 22."),
		"ansible_user":                 text("The user to log in as. The default is that of ~/.ssh/config, or yours."),
		"ansible_connection":           text("ssh, the default, or local to run on the controller."),
		"ansible_ssh_private_key_file": text("The file of the key to log in with."),
		"ansible_ssh_common_args":      text("Options as for ssh, such as -o ProxyJump=bastion."),
		"ansible_ssh_retries":          number("How often a failed connection is tried again. The default is 0."),
		"ansible_timeout":              number("The timeout for connecting, in seconds."),
		"ansible_password":             secret("The password for SSH. A key or an agent is better."),
		"ansible_become_password":      secret("The password for sudo."),
	}
}
