package inventory

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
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
	// Each host repeats the variables of its groups, so only one host at a time is in memory.
	hosts := slices.SortedFunc(slices.Values(i.Hosts), func(a, b *Host) int { return strings.Compare(a.Name, b.Name) })
	hostVars := jsonObject(func(yield func(string, any) bool) {
		for _, h := range hosts {
			if vars := h.ansibleVars(i.Files); len(vars) > 0 && !yield(h.Name, vars) {
				return
			}
		}
	})
	all["_meta"] = sortMembers(map[string]any{"hostvars": hostVars, "profile": "inventory_legacy"})
	out := bufio.NewWriter(w)
	if err := writeJSON(out, sortMembers(all), ""); err != nil {
		return err
	}
	fmt.Fprintln(out)
	return out.Flush()
}

// jsonObject is an object whose members are made while it is written.
type jsonObject iter.Seq2[string, any]

func sortMembers(members map[string]any) jsonObject {
	return func(yield func(string, any) bool) {
		for _, name := range slices.Sorted(maps.Keys(members)) {
			if !yield(name, members[name]) {
				return
			}
		}
	}
}

// writeJSON writes a value whose lines, after the first, begin with prefix. Flush reports an error in writing.
func writeJSON(out *bufio.Writer, data any, prefix string) error {
	const indent = "    "
	object, isObject := data.(jsonObject)
	if !isObject {
		var text bytes.Buffer
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		encoder.SetIndent(prefix, indent)
		if err := encoder.Encode(data); err != nil {
			return err
		}
		_, err := out.Write(bytes.TrimSpace(text.Bytes()))
		return err
	}
	before, end := "{", "{}"
	for name, member := range object {
		fmt.Fprint(out, before, "\n", prefix, indent)
		if err := writeJSON(out, name, ""); err != nil {
			return err
		}
		fmt.Fprint(out, ": ")
		if err := writeJSON(out, member, prefix+indent); err != nil {
			return err
		}
		before, end = ",", "\n"+prefix+"}"
	}
	fmt.Fprint(out, end)
	return nil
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
