package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// script is the source for an executable inventory.
type script struct {
	path       string
	executable bool
	check      func(path string) error
	printed    *scriptOutput
}

// scriptOutput counts what a script has printed in all its calls.
type scriptOutput struct{ bytes, values int }

// maxScriptValues limits the keys and values that a script prints. Each takes about 300 bytes of memory.
const maxScriptValues = 4_000_000

var errScriptValues = fmt.Errorf("the script prints more than %d values: have it list fewer hosts or variables",
	maxScriptValues)

func (s script) Read(ctx context.Context, listing Listing, files *config.Files, p *config.Problems) Yield {
	if listing == Offline {
		return Yield{Groups: newMapping()}
	}
	s.printed = &scriptOutput{}
	groups, err := s.readGroups(ctx, listing)
	if err != nil {
		p.Add(config.Pos{File: s.path}, "", "%v", err)
		return Yield{}
	}
	return Yield{Groups: placeAll(groups, files.Unwritten(s.path, p), 0, 0)}
}

// readGroups returns the script's output as a YAML inventory.
func (s script) readGroups(ctx context.Context, listing Listing) (*yaml.Node, error) {
	switch {
	case listing == Unlisted:
		return nil, errors.New("is a script, but EC2 instances do not run inventory scripts: " +
			"list the hosts in YAML or INI, or use aws_ec2")
	case !s.executable:
		return nil, errors.New("is a script, but not executable: chmod +x it")
	}
	if err := s.check(s.path); err != nil {
		return nil, err
	}
	list, err := s.runScript(ctx, "--list")
	if err != nil {
		return nil, err
	}
	root, hosts := newMapping(), []*yaml.Node{}
	for name, body := range value.Pairs(yamlnode.Without(list, "_meta")) {
		group := scriptGroup(name, body)
		root.Content = append(root.Content, name, group)
		hosts = append(hosts, value.Get(group, "hosts"))
	}
	return root, s.addVars(ctx, hosts, value.Get(value.Get(list, "_meta"), "hostvars"))
}

// scriptGroup reads a group, which is either a list of hosts or a mapping with the keys hosts, vars and children. As in
// Ansible, any other mapping defines one host, named after the group, and gives its variables.
func scriptGroup(name, body *yaml.Node) *yaml.Node {
	hosts, vars, children := value.Get(body, "hosts"), value.Get(body, "vars"), value.Get(body, "children")
	switch {
	case !value.IsMap(body):
		hosts = body
	case cmp.Or(hosts, vars, children) == nil:
		hosts, vars = value.List(name), body
	}
	return newMapping(value.Text("hosts"), keysOf(hosts), value.Text("vars"), cmp.Or(vars, value.Null()),
		value.Text("children"), keysOf(children))
}

// keysOf converts a list of names to a mapping.
func keysOf(list *yaml.Node) *yaml.Node {
	if list == nil || list.Kind != yaml.SequenceNode {
		return cmp.Or(list, value.Null())
	}
	keys := newMapping()
	for _, name := range list.Content {
		keys.Content = append(keys.Content, name, value.Null())
	}
	return keys
}

// addVars attaches each host's variables to the first entry that lists the host. If the script's output has no _meta,
// it runs the script with --host for each host.
func (s script) addVars(ctx context.Context, lists []*yaml.Node, meta *yaml.Node) (err error) {
	known, seen := map[string]*yaml.Node{}, map[string]bool{}
	for name, vars := range value.Pairs(meta) {
		known[name.Value] = vars
	}
	for _, hosts := range lists {
		for at := 0; at+1 < len(hosts.Content); at += 2 {
			name := hosts.Content[at].Value
			if seen[name] || strings.HasPrefix(name, "-") { // a leading dash would be an option; the name is rejected later
				continue
			}
			seen[name] = true
			if meta == nil {
				if known[name], err = s.runScript(ctx, "--host", name); err != nil {
					return err
				}
			}
			hosts.Content[at+1] = cmp.Or(known[name], hosts.Content[at+1])
		}
	}
	return nil
}

// runScript runs the script. Messages never show its output, which may contain secrets.
func (s script) runScript(ctx context.Context, arguments ...string) (*yaml.Node, error) {
	asked := strings.Join(arguments, " ")
	text, err := config.Listing(ctx, s.path, arguments...)
	if err != nil {
		return nil, fmt.Errorf("the script fails when run with %s: %w", asked, err)
	}
	if len(arguments) > 1 && strings.TrimSpace(text) == "" {
		return newMapping(), nil
	}
	if s.printed.bytes += len(text); s.printed.bytes > inputfile.MaxListing {
		return nil, fmt.Errorf("the script prints more than %d MiB: have it list fewer hosts or variables",
			inputfile.MaxListing>>20)
	}
	if !utf8.ValidString(text) {
		return nil, fmt.Errorf("the script prints text that is not UTF-8 when run with %s", asked)
	}
	n, err := yamlnode.ParseJSON([]byte(text), func(*yaml.Node, int) error {
		if s.printed.values++; s.printed.values > maxScriptValues {
			return errScriptValues
		}
		return nil
	})
	if errors.Is(err, errScriptValues) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("the script prints no JSON when run with %s: %w", asked, err)
	}
	if !value.IsMap(n) {
		return nil, fmt.Errorf("the script prints no JSON object when run with %s", asked)
	}
	yamlnode.RestoreTags(n)
	return n, nil
}
