package playbooks

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/ansible/value"
)

// playbook adds the plays of a source.
func (l *loader) playbook(root *yaml.Node, s source, inherited []string) {
	if root.Kind != yaml.SequenceNode {
		l.problem(root, "", "a playbook is a list of plays (\"- hosts: ...\"); this looks like something else, an inventory perhaps (-i)")
		return
	}
	if len(root.Content) == 0 {
		l.problem(root, "", "the playbook has no plays; write a list of them, each with hosts and roles")
	}
	for _, n := range root.Content {
		l.entry(n, s, inherited)
	}
}

// entry adds a play, or those that it imports.
func (l *loader) entry(n *yaml.Node, s source, inherited []string) {
	if n.Kind != yaml.MappingNode {
		l.problem(n, "", "a play is a mapping with hosts and roles, or import_playbook")
		return
	}
	if len(l.plays) >= maxPlays {
		if !l.tooMany {
			l.problem(n, "", "more than %d plays with all imports", maxPlays)
		}
		l.tooMany = true
		return
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if isImport(n.Content[i]) {
			l.imported(n, s, inherited)
			return
		}
	}
	l.play(n, s, inherited)
}

func (l *loader) play(n *yaml.Node, s source, inherited []string) {
	play := Play{Pos: l.files.Pos(n), Tags: slices.Clone(inherited), BuiltIn: s.builtIn}
	known := l.pairs(n, "", playKeys(), refusedPlayKey)
	tasks := l.library.Begin(n, s.path)
	roles := l.keys(&play, l.rendered(known, tasks))
	tasks.Root.Tags = play.Tags
	// A key that is wrong was told, and is why another one lacks.
	sound := 2*len(known) == len(n.Content)
	if !has(known, "hosts") && sound {
		l.problem(n, "", "the play has no hosts; write \"hosts: all\" or another pattern")
	}
	if play.Name == "" {
		play.Name = play.Hosts
	}
	if roles != nil {
		play.Roles = l.roles(roles, play.Tags, tasks)
	}
	l.checkForRoles(play, known)
	if tasks.End() {
		play.Tasks = tasks
	}
	if roles == nil && play.Tasks == nil && sound {
		l.problem(n, "", "the play has no roles and no tasks")
	}
	l.plays = append(l.plays, play)
}

// checkForRoles reports keywords that the play's tasks would follow and its roles in Go would not.
func (l *loader) checkForRoles(play Play, known []pair) {
	for _, p := range known {
		forTasks := slices.Contains([]string{"check_mode", "connection", "ignore_errors", "run_once", "timeout"}, p.name)
		if forTasks && len(play.Roles) > 0 && p.value.Value != "ssh" {
			l.problem(p.key, p.name, "the role %s does not follow it: write it at the tasks, or at a block", play.Roles[0])
		}
	}
}

// rendered returns the keys of a play with its templates in hosts, serial and name rendered.
func (l *loader) rendered(known []pair, tasks *taskload.Play) []pair {
	var pairs []pair
	for _, p := range known {
		if slices.Contains([]string{"hosts", "serial", "name", "remote_user"}, p.name) && hasTemplate(p.value) {
			made, err := tasks.Early(p.value)
			switch {
			case err != nil && p.name == "name":
				made = value.Text(p.value.Value)
			case err != nil:
				l.problem(p.value, p.name, "%v", err)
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

// keys fills in what a play's keys say, but for its roles.
func (l *loader) keys(play *Play, known []pair) (roles *yaml.Node) {
	for _, p := range known {
		switch p.name {
		case "name":
			play.Name, _ = l.text(p.value, "name", "a text")
		case "hosts":
			play.Hosts, play.HostsPos = l.pattern(p.value), l.files.Pos(p.value)
		case "serial":
			play.Serial, play.SerialPos = l.serial(p.value), l.files.Pos(p.value)
		case "any_errors_fatal":
			play.AnyErrorsFatal = l.boolean(p.value, "any_errors_fatal")
		case "remote_user":
			play.RemoteUser, _ = l.text(p.value, p.name, "the name of a user")
		case "tags":
			play.Tags = append(play.Tags, l.tags(p.value, "tags")...)
		case "roles":
			roles = p.value
		}
	}
	return roles
}

func has(pairs []pair, name string) bool {
	return slices.ContainsFunc(pairs, func(p pair) bool { return p.name == name })
}

// pattern joins a list of patterns as Ansible does.
func (l *loader) pattern(n *yaml.Node) string {
	var patterns []string
	for _, item := range l.texts(n, "hosts", "a pattern of hosts and groups") {
		patterns = append(patterns, item.text)
	}
	return strings.Join(patterns, ",")
}

// tags takes a list, or a text with commas, as Ansible does.
func (l *loader) tags(n *yaml.Node, path string) []string {
	var tags []string
	if n.Kind == yaml.SequenceNode && len(n.Content) == 0 {
		return nil
	}
	for _, tag := range l.texts(n, path, "a tag") {
		tags = append(tags, SplitTags(tag.text)...)
	}
	return tags
}

func (l *loader) boolean(n *yaml.Node, path string) bool {
	var value bool
	switch strings.ToLower(n.Value) {
	case "true", "yes", "on":
		value = true
	case "false", "no", "off":
	default:
		l.problem(n, path, "must be true or false")
	}
	return value
}

func (l *loader) serial(n *yaml.Node) Serial {
	var serial Serial
	for _, item := range l.texts(n, "serial", "a number of hosts or a percentage like \"30%\"") {
		text := strings.TrimSpace(item.text)
		digits, percent := strings.CutSuffix(text, "%")
		size, err := strconv.Atoi(digits)
		switch {
		case err != nil || size < 1 || percent && size > 100:
			l.problem(item.node, "serial", "%q is neither a number of hosts from 1 on, nor a percentage from 1%% to 100%%", text)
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

// roleKeys has become, which says nothing new: the roles that are written in Go run as root.
func roleKeys() []string { return []string{"role", "action", "with", "tags", "become"} }

// refusedPlayKey says why a key of Ansible's plays is not taken; "" for keys
// that Ansible does not have either.
func refusedPlayKey(key string) string {
	key = strings.TrimPrefix(key, "ansible.builtin.")
	for _, refused := range []struct{ keys, why string }{
		{"include_tasks import_tasks include_role import_role block", "is a task: write it below tasks"},
		{"include import include_playbook", "write import_playbook: FILE, as an entry of its own"},
		{"vars_prompt", "give the variables with -e, or from a vault"},
		{"remote_user port", "say how to reach hosts in the inventory (ansible_user, ansible_port, ...) " +
			"or with -u and --private-key"},
		{"when", "a play has no condition: choose hosts with a pattern, or write it at a block"},
		{"module_defaults", "write the parameters at each task; args takes a variable that has them"},
		{"max_fail_percentage", "write any_errors_fatal, or serial: a batch that fails whole ends the run"},
		{"become_exe become_flags debugger fact_path gather_timeout ignore_unreachable order throttle " +
			"validate_argspec", "pgrun has nothing like it: leave it out"},
	} {
		if slices.Contains(strings.Fields(refused.keys), key) {
			return refused.why
		}
	}
	return ""
}

// refusedRoleKey does the same for the keys of a role entry.
func refusedRoleKey(key string) string {
	switch key {
	case "delegate_to", "delegate_facts":
		return "a role touches only its own host"
	case "when", "run_once":
		return "a role decides by itself what is due; choose hosts with a pattern and roles with tags"
	case "vars":
		return "write the variables of pgrun's own roles into their sections of the inventory"
	case "name":
		return `write "role: NAME": a role is named by role`
	}
	return refusedPlayKey(key)
}

func (l *loader) roles(n *yaml.Node, inherited []string, tasks *taskload.Play) []RoleEntry {
	if n.Kind != yaml.SequenceNode || len(n.Content) == 0 {
		l.problem(n, "roles", "must be a list of roles: a name, or {role: patroni, action: restart}")
		return nil
	}
	var entries []RoleEntry
	for i, item := range n.Content {
		if l.isFolder(item, tasks) {
			tasks.AddRole(item)
		} else if entry, ok := l.role(item, fmt.Sprintf("roles[%d]", i), inherited); ok {
			if key := tasks.Sets(entry.Role); key != nil {
				l.problem(key, "vars", "a play cannot change the section of the role %s: write it into the inventory", entry.Role)
			}
			entry.After = tasks.Steps()
			entries = append(entries, entry)
		}
	}
	return entries
}

// isFolder reports whether an entry of roles means a role folder.
func (l *loader) isFolder(n *yaml.Node, tasks *taskload.Play) bool {
	name := cmp.Or(value.Get(n, "role"), value.Get(n, "name"), n)
	switch {
	case strings.Contains(name.Value, "/") || hasTemplate(name) && name.Kind == yaml.ScalarNode:
		return true
	case l.library.Own == nil || tasks.Folder(name.Value) == "":
		return false
	case slices.Contains(l.library.Own, name.Value):
		l.problems.Warn(l.files.Pos(name), "roles", "%s is pgrun's own role; for the folder of that name write its path, "+
			"such as roles/%[1]s", name.Value)
		return false
	}
	return true
}

func (l *loader) role(n *yaml.Node, path string, inherited []string) (RoleEntry, bool) {
	entry := RoleEntry{Pos: l.files.Pos(n), Tags: slices.Clone(inherited)}
	if n.Kind != yaml.MappingNode {
		name, ok := l.text(n, path, "the name of a role, or {role: patroni, action: restart}")
		entry.Role = name
		return entry, ok
	}
	if name := value.Get(n, "role"); name != nil && l.library.Own != nil && !slices.Contains(l.library.Own, name.Value) {
		n = value.Only(n, func(key string) bool { return key == "role" }) // the name is what is wrong, not its parameters
	}
	known := l.pairs(n, path, roleKeys(), refusedRoleKey)
	l.roleKeys(&entry, known, path)
	if !has(known, "role") && !has(known, "action") && 2*len(known) == len(n.Content) {
		l.problem(n, path, "the entry names neither a role nor an action; write {role: patroni, action: restart}")
	}
	return entry, entry.Role != "" || !has(known, "role") && entry.Action != ""
}

func (l *loader) roleKeys(entry *RoleEntry, known []pair, path string) {
	for _, p := range known {
		switch p.name {
		case "role":
			entry.Role, _ = l.text(p.value, config.JoinPath(path, "role"), "the name of a role")
			entry.Pos = l.files.Pos(p.value)
		case "action":
			entry.Action, _ = l.text(p.value, config.JoinPath(path, "action"),
				"the name of an action; leave it out to apply the role")
			entry.ActionPos = l.files.Pos(p.value)
		case "with":
			for _, parameter := range l.texts(p.value, config.JoinPath(path, "with"), "a variable of the action") {
				entry.With = append(entry.With, parameter.text)
			}
			entry.WithPos = l.files.Pos(p.value)
		case "tags":
			entry.Tags = append(entry.Tags, l.tags(p.value, config.JoinPath(path, "tags"))...)
		}
	}
}
