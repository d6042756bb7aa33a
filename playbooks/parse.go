package playbooks

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// parsePlaybook adds the plays of a source.
func (l *loader) parsePlaybook(root *yaml.Node, s source, inherited []string) {
	if root.Kind != yaml.SequenceNode {
		l.addProblem(root, "", "a playbook is a list of plays (\"- hosts: ...\"); if this file is an inventory, "+
			"pass it with -i")
		return
	}
	if len(root.Content) == 0 {
		l.addProblem(root, "", "the playbook has no plays; write a list of them, each with hosts and roles")
	}
	for _, n := range root.Content {
		l.parseEntry(n, s, inherited)
	}
}

// parseEntry adds a play, or the plays of an import.
func (l *loader) parseEntry(n *yaml.Node, s source, inherited []string) {
	if n.Kind != yaml.MappingNode {
		l.addProblem(n, "", "a play must be a mapping with \"hosts\" and \"roles\", or an import_playbook entry")
		return
	}
	if len(l.plays) >= maxPlays {
		if !l.tooMany {
			l.addProblem(n, "", "more than %d plays, including imported ones", maxPlays)
		}
		l.tooMany = true
		return
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if isImport(n.Content[i]) {
			l.parseImport(n, s, inherited)
			return
		}
	}
	l.parsePlay(n, s, inherited)
}

func (l *loader) parsePlay(n *yaml.Node, s source, inherited []string) {
	play := Play{Pos: l.files.Pos(n), Tags: slices.Clone(inherited), BuiltIn: s.builtIn}
	known := l.knownPairs(n, "", playKeys(), refusedPlayKey)
	tasks := l.library.Begin(n, s.path)
	roles := l.applyKeys(&play, l.renderKeys(known, tasks))
	tasks.Root.Tags = play.Tags
	// Report a missing key only if all keys are valid: an invalid key was already reported, and may be a typo of the
	// missing one.
	valid := 2*len(known) == len(n.Content)
	if !hasKey(known, "hosts") && valid {
		l.addProblem(n, "", "the play has no hosts; write \"hosts: all\" or another pattern")
	}
	play.Name = cmp.Or(play.Name, play.Hosts)
	if tasks.Name = play.Name; roles != nil {
		play.Roles = l.parseRoles(roles, play.Tags, tasks)
	}
	l.checkForRoles(play, known)
	if tasks.End() {
		play.Tasks = tasks
	}
	if roles == nil && play.Tasks == nil && valid {
		l.addProblem(n, "", "the play has no roles and no tasks")
	}
	l.plays = append(l.plays, play)
}

// checkForRoles reports a problem if a play with roles written in Go uses a keyword that affects only tasks. Those
// roles would silently ignore the keyword.
func (l *loader) checkForRoles(play Play, known []pair) {
	for _, p := range known {
		forTasks := slices.Contains([]string{"check_mode", "connection", "ignore_errors", "run_once", "timeout"}, p.name)
		if forTasks && len(play.Roles) > 0 && p.value.Value != "ssh" {
			l.addProblem(p.key, p.name, "the role %s does not support this keyword: set it on the tasks, or on a block",
				play.Roles[0])
		}
	}
}

// renderKeys returns a play's keys after rendering the templates in "hosts", "serial", "name" and "remote_user".
func (l *loader) renderKeys(known []pair, tasks *taskload.Play) []pair {
	var pairs []pair
	for _, p := range known {
		if slices.Contains([]string{"hosts", "serial", "name", "remote_user"}, p.name) && hasTemplate(p.value) {
			made, err := tasks.Early(p.value)
			switch {
			case err != nil && p.name == "name":
				made = value.Text(p.value.Value)
			case err != nil:
				l.addProblem(p.value, p.name, "%v", err)
				continue
			}
			placed := *made
			placed.Line, placed.Column = p.value.Line, p.value.Column
			l.files.Adopt(&placed, p.value)
			p.value = &placed
		}
		pairs = append(pairs, p)
	}
	return pairs
}

func hasTemplate(n *yaml.Node) bool {
	return value.IsTemplate(n) && strings.Contains(n.Value, "{{") || slices.ContainsFunc(n.Content, hasTemplate)
}

// applyKeys sets the play's fields from its keys. It returns the roles node unparsed.
func (l *loader) applyKeys(play *Play, known []pair) (roles *yaml.Node) {
	for _, p := range known {
		switch p.name {
		case "name":
			play.Name, _ = l.readString(p.value, "name", "a string")
			if play.BuiltIn {
				_, title, _ := strings.Cut(p.value.LineComment, "# title: ")
				play.Title = cmp.Or(title, play.Name)
			}
		case "hosts":
			play.Hosts, play.HostsPos = l.readPattern(p.value), l.files.Pos(p.value)
		case "serial":
			play.Serial, play.SerialPos = l.readSerial(p.value), l.files.Pos(p.value)
		case "any_errors_fatal":
			play.AnyErrorsFatal = l.readBool(p.value, "any_errors_fatal")
		case "remote_user":
			play.RemoteUser, _ = l.readString(p.value, p.name, "the name of a user")
		case "tags":
			play.Tags = append(play.Tags, l.readTags(p.value, "tags")...)
		case "roles":
			roles = p.value
		}
	}
	return roles
}

func hasKey(pairs []pair, name string) bool {
	return slices.ContainsFunc(pairs, func(p pair) bool { return p.name == name })
}

// readPattern joins a list of patterns as Ansible does.
func (l *loader) readPattern(n *yaml.Node) string {
	var patterns []string
	for _, item := range l.readStrings(n, "hosts", "a pattern of hosts and groups") {
		patterns = append(patterns, item.text)
	}
	return strings.Join(patterns, ",")
}

// readTags accepts a list or a comma-separated string, as Ansible does.
func (l *loader) readTags(n *yaml.Node, path string) []string {
	var tags []string
	if n.Kind == yaml.SequenceNode && len(n.Content) == 0 {
		return nil
	}
	for _, tag := range l.readStrings(n, path, "a tag") {
		tags = append(tags, tasks.SplitTags(tag.text)...)
	}
	return tags
}

func (l *loader) readBool(n *yaml.Node, path string) bool {
	var value bool
	switch strings.ToLower(n.Value) {
	case "true", "yes", "on":
		value = true
	case "false", "no", "off":
	default:
		l.addProblem(n, path, "must be true or false")
	}
	return value
}

func (l *loader) readSerial(n *yaml.Node) Serial {
	var serial Serial
	for _, item := range l.readStrings(n, "serial", "a number of hosts or a percentage like \"30%\"") {
		text := strings.TrimSpace(item.text)
		digits, percent := strings.CutSuffix(text, "%")
		size, err := strconv.Atoi(digits)
		switch {
		case err != nil || size < 1 || percent && size > 100:
			l.addProblem(item.node, "serial", "%q is neither a positive number of hosts nor a percentage from 1%% to 100%%",
				text)
		case percent:
			serial = append(serial, Batch{Percent: size})
		default:
			serial = append(serial, Batch{Hosts: size})
		}
	}
	return serial
}

func playKeys() []string {
	own := []string{"name", "hosts", "roles", "serial", "any_errors_fatal", "tags", "import_playbook", "remote_user"}
	return append(own, taskload.PlayKeys()...)
}

func importKeys() []string { return []string{"import_playbook", "name", "tags"} }

// roleKeys returns the keys of a role entry. become is accepted but has no effect, because roles written in Go always
// run as root.
func roleKeys() []string { return []string{"role", "action", "with", "tags", "become"} }

// refusedPlayKey explains why a key of an Ansible play is not supported. It returns "" for keys that Ansible does not
// have either.
func refusedPlayKey(key string) string {
	key = strings.TrimPrefix(key, "ansible.builtin.")
	for _, refused := range []struct{ keys, why string }{
		{"include_tasks import_tasks include_role import_role block", "is a task: move it under \"tasks\""},
		{"include import include_playbook", "write import_playbook: FILE, as an entry of its own"},
		{"vars_prompt", "give the variables with -e, or from a vault"},
		{"remote_user port", "set connection options in the inventory (ansible_user, ansible_port, ...) or with -u and " +
			"--private-key"},
		{"when", "a play has no condition: choose hosts with a pattern, or set \"when\" on a block"},
		{"max_fail_percentage", "use \"any_errors_fatal\", or use \"serial\", which ends the run if a whole batch fails"},
		{"become_exe become_flags debugger fact_path gather_timeout ignore_unreachable order throttle " +
			"validate_argspec", "pgrun has no equivalent of this keyword: remove it"},
	} {
		if slices.Contains(strings.Fields(refused.keys), key) {
			return refused.why
		}
	}
	return ""
}

// refusedRoleKey is like refusedPlayKey, for the keys of a role entry.
func refusedRoleKey(key string) string {
	switch key {
	case "delegate_to", "delegate_facts":
		return "a role cannot be delegated: it changes only the host that it runs on"
	case "when", "run_once":
		return "a role decides by itself what to change; choose hosts with a pattern, and choose roles with tags"
	case "vars":
		return "set the variables of pgrun's own roles in their sections of the inventory"
	case "name":
		return `write "role: NAME": the key for a role's name is "role"`
	}
	return refusedPlayKey(key)
}

func (l *loader) parseRoles(n *yaml.Node, inherited []string, tasks *taskload.Play) []RoleEntry {
	if n.Kind != yaml.SequenceNode || len(n.Content) == 0 {
		l.addProblem(n, "roles", "must be a list of roles: a name, or {role: patroni, action: restart}")
		return nil
	}
	var entries []RoleEntry
	for i, item := range n.Content {
		if l.isRoleDir(item, tasks) {
			tasks.AddRole(item)
		} else if entry, ok := l.parseRole(item, fmt.Sprintf("roles[%d]", i), inherited); ok {
			if key := tasks.Sets(entry.Role); key != nil {
				l.addProblem(key, "vars", "a play cannot change the settings of the role %s: set them in the inventory",
					entry.Role)
			}
			entry.After = tasks.Steps()
			entries = append(entries, entry)
		}
	}
	return entries
}

// isRoleDir reports whether an entry in a play's "roles" list refers to an Ansible role directory.
func (l *loader) isRoleDir(n *yaml.Node, tasks *taskload.Play) bool {
	name := cmp.Or(value.Get(n, "role"), value.Get(n, "name"), n)
	switch {
	case strings.Contains(name.Value, "/") || hasTemplate(name) && name.Kind == yaml.ScalarNode,
		l.library.Own != nil && strings.Count(name.Value, ".") == 2 && !slices.Contains(l.library.Own, name.Value):
		return true
	case l.library.Own == nil || tasks.Folder(name.Value) == "":
		return false
	case slices.Contains(l.library.Own, name.Value):
		l.problems.Warn(l.files.Pos(name), "roles", "%s is pgrun's own role; to use the directory of that name, write its "+
			"path, such as roles/%[1]s", name.Value)
		return false
	}
	return true
}

func (l *loader) parseRole(n *yaml.Node, path string, inherited []string) (RoleEntry, bool) {
	entry := RoleEntry{Pos: l.files.Pos(n), Tags: slices.Clone(inherited)}
	if n.Kind != yaml.MappingNode {
		name, ok := l.readString(n, path, "the name of a role, or {role: patroni, action: restart}")
		entry.Role = name
		return entry, ok
	}
	if name := value.Get(n, "role"); name != nil && l.library.Own != nil && !slices.Contains(l.library.Own, name.Value) {
		n = value.Only(n, func(key string) bool { return key == "role" }) // report only the unknown name, not its parameters
	}
	known := l.knownPairs(n, path, roleKeys(), refusedRoleKey)
	l.roleKeys(&entry, known, path)
	if !hasKey(known, "role") && !hasKey(known, "action") && 2*len(known) == len(n.Content) {
		l.addProblem(n, path, "the entry names neither a role nor an action; write {role: patroni, action: restart}")
	}
	return entry, entry.Role != "" || !hasKey(known, "role") && entry.Action != ""
}

func (l *loader) roleKeys(entry *RoleEntry, known []pair, path string) {
	for _, p := range known {
		switch p.name {
		case "role":
			entry.Role, _ = l.readString(p.value, yamlnode.JoinPath(path, "role"), "the name of a role")
			entry.Pos = l.files.Pos(p.value)
		case "action":
			entry.Action, _ = l.readString(p.value, yamlnode.JoinPath(path, "action"),
				"the name of an action; leave it out to apply the role")
			entry.ActionPos = l.files.Pos(p.value)
		case "with":
			for _, parameter := range l.readStrings(p.value, yamlnode.JoinPath(path, "with"), "a variable of the action") {
				entry.With = append(entry.With, parameter.text)
			}
			entry.WithPos = l.files.Pos(p.value)
		case "tags":
			entry.Tags = append(entry.Tags, l.readTags(p.value, yamlnode.JoinPath(path, "tags"))...)
		}
	}
}
