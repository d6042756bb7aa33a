package inventory

import (
	"encoding/json"
	"io"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// List writes the same output as ansible-inventory --list: the groups and the host variables. Like Ansible, it replaces
// mappings instead of merging them, and reads values as YAML 1.1.
func (i *Inventory) List(w io.Writer) error {
	all := map[string]any{}
	listGroup(i.byName["all"], all, map[*group]bool{})
	hostVars := map[string]any{}
	for _, h := range i.Hosts {
		if vars := h.ansibleVars(i.Files); len(vars) > 0 {
			hostVars[h.Name] = vars
		}
	}
	all["_meta"] = map[string]any{"hostvars": hostVars, "profile": "inventory_legacy"}
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "    ")
	return encoder.Encode(all)
}

// listGroup adds a group and those below it, except empty ones.
func listGroup(g *group, all map[string]any, seen map[*group]bool) {
	if seen[g] {
		return
	}
	seen[g] = true
	entry := map[string][]string{}
	for _, child := range g.children {
		entry["children"] = append(entry["children"], child.name)
		listGroup(child, all, seen)
	}
	if g.name != "all" {
		for _, h := range g.hosts {
			entry["hosts"] = append(entry["hosts"], h.Name)
		}
	}
	if len(entry) > 0 {
		all[g.name] = entry
	}
}

// ansibleVars merges a host's variables as Ansible does: the last layer that sets a variable replaces its whole value.
func (h *Host) ansibleVars(files *config.Files) map[string]any {
	vars := map[string]any{}
	for _, layer := range h.layers {
		if layer.node == h.machine.Defaults {
			continue
		}
		for key, n := range value.Pairs(layer.node) {
			if key.Value != "ansible_group_priority" {
				vars[key.Value] = ansibleValue(files.Concealed(n))
			}
		}
	}
	return vars
}

// ansibleValue returns a node's value as Ansible's YAML loader reads it.
func ansibleValue(n *yaml.Node) any {
	if n.ShortTag() == "!unsafe" {
		return unsafeValue(n)
	}
	switch n.Kind {
	case yaml.MappingNode:
		mapping := make(map[string]any, len(n.Content)/2)
		for at := 0; at+1 < len(n.Content); at += 2 {
			mapping[pythonKey(n.Content[at])] = ansibleValue(n.Content[at+1])
		}
		return mapping
	case yaml.SequenceNode:
		if config.IsSource(n) {
			return hiddenSource
		}
		list := make([]any, len(n.Content))
		for at, item := range n.Content {
			list[at] = ansibleValue(item)
		}
		return list
	}
	switch {
	case yamlnode.IsVault(n):
		return map[string]any{"__ansible_vault": n.Value}
	case !strings.HasPrefix(n.ShortTag(), "!!"):
		return hiddenSource
	}
	return value.YAML11(n)
}

// unsafeValue returns a node's value with all strings marked as unsafe. Other values are unchanged.
func unsafeValue(n *yaml.Node) any {
	untagged := *n
	if n.ShortTag() == "!unsafe" {
		untagged.Tag, untagged.Style = "", 0
		untagged.Tag = untagged.ShortTag()
	}
	return markUnsafe(ansibleValue(&untagged))
}

func markUnsafe(value any) any {
	switch value := value.(type) {
	case string:
		return map[string]any{"__ansible_unsafe": value}
	case []any:
		for at := range value {
			value[at] = markUnsafe(value[at])
		}
	case map[string]any:
		for name := range value {
			if !strings.HasPrefix(name, "__ansible_") {
				value[name] = markUnsafe(value[name])
			}
		}
	}
	return value
}

// pythonKey formats a non-string key as Python does in JSON.
func pythonKey(n *yaml.Node) string {
	switch key := value.YAML11(n).(type) {
	case nil:
		return "null"
	case bool:
		return strconv.FormatBool(key)
	case json.Number:
		return key.String()
	}
	return n.Value
}

// hiddenSource is written in place of a secret source, such as !env, whose tag Ansible does not understand.
const hiddenSource = "***"
