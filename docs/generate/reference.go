package main

import (
	"fmt"
	"path"
	"reflect"
	"strings"

	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const head = `# The roles

Each role is a section of the inventory. This page lists its keys; a key that is
left out, or null, has its default. ` + "`pgrun role NAME`" + ` shows the part of one role.
The page is made from the source by ` + "`make generate`" + `.

An action is what a role does in a play of its own. The built-in playbooks run them:

- ` + "`site.yml`" + `: ` + "`check`" + ` refuses a run that would do harm, before anything is changed.
  ` + "`locales`" + ` gives running members the [locales](locales.md) of the databases.
  ` + "`replace`" + ` adds a member of etcd that has no data. ` + "`verify`" + ` compares once more what
  runs with the inventory. ` + "`admit`" + ` lets applications into a new cluster, unless a repository has
  the backups of another. ` + "`restart`" + ` makes the restarts that are due.
  ` + "`complete`" + ` creates the extensions and slots that waited for them.
  ` + "`reconnect`" + ` brings changed settings to the clients of PgBouncer. ` + "`archivable`" + ` refuses
  to go on if one of several repositories belongs to another cluster. ` + "`tighten`" + ` lets
  the firewall close old ports. ` + "`prove`" + ` writes through every balancer.
- ` + "`rolling-upgrade.yml`" + `: ` + "`ready`" + ` refuses an upgrade of hosts that are not healthy.
  ` + "`download`" + ` fetches the packages, ` + "`upgrade`" + ` installs and starts the new version, and
  ` + "`close`" + ` checks the result.
- ` + "`remove-node.yml`" + `: ` + "`removable`" + ` refuses a removal that would do harm. ` + "`yield`" + ` lets another
  member lead. ` + "`leave`" + ` stops the services of the host. ` + "`forget`" + ` and ` + "`remove`" + ` delete its
  membership of Patroni and of etcd.
- ` + "`rotate-ca.yml`" + `: ` + "`replaceable`" + ` refuses while a host is missing. ` + "`introduce`" + ` makes
  the next authority known, ` + "`sign`" + ` has it sign all certificates, and ` + "`forget`" + ` of pki drops
  the old one. ` + "`reload`" + ` and ` + "`reread`" + ` have the services read their changed files.
- ` + "`switchover`" + `, ` + "`pause`" + `, ` + "`resume`" + ` and ` + "`reinit`" + ` have playbooks of the same names.
`

// page is the reference while it is written.
type page struct {
	strings.Builder
	comments *comments
}

// reference returns the reference of a registry whose source is below root.
func reference(root string, registry runner.Registry) (string, error) {
	p := page{comments: &comments{root: root, parsed: map[string]map[string]string{}}}
	p.WriteString(head)
	for _, entry := range registry {
		if err := p.role(entry); err != nil {
			return "", fmt.Errorf("role %s: %w", entry.Name, err)
		}
	}
	return p.String(), nil
}

func (p *page) role(entry runner.Entry) error {
	role := entry.New()
	v := reflect.ValueOf(role).Elem()
	about, err := p.comments.of(v.Type(), "")
	if err != nil {
		return err
	}
	// "Package aptrepo is ..." becomes "apt_repo is ...".
	if rest, ok := strings.CutPrefix(about, "Package "+path.Base(v.Type().PkgPath())); ok {
		about = entry.Name + rest
	}
	fmt.Fprintf(p, "\n## %s\n\n%s", entry.Name, about)
	if entry.Group != "" {
		fmt.Fprintf(p, "\nIt runs on the hosts in the group `%s`.\n", entry.Group)
	}
	if actor, ok := role.(runner.Actor); ok {
		p.actions(actor.Actions())
	}
	if len(entry.Reads) > 0 {
		fmt.Fprintf(p, "\nIt also reads these sections of its host: %s.\n", strings.Join(entry.Reads, ", "))
	}
	p.WriteString("\nKeys:\n")
	if err := p.keys(v, "", false); err != nil {
		return err
	}
	p.defaults(role)
	return nil
}

// defaults lists the settings that a role has where its section is silent, each
// with its reason.
func (p *page) defaults(role runner.Role) {
	r, ok := role.(interface{ Defaults() []postgres.Default })
	if !ok {
		return
	}
	p.WriteString("\nWhat pgrun sets, unless `parameters` say otherwise:\n")
	for _, d := range r.Defaults() {
		var settings []string
		for i, s := range d.Settings {
			if s = "`" + s + "`"; i+1 < len(d.Settings) {
				s += ","
			}
			settings = append(settings, s)
		}
		fmt.Fprintf(p, "\n- %s\n  %s\n", wrapped(settings), wrapped(strings.Fields(d.Why)))
	}
}

// wrapped puts words into lines below a dash.
func wrapped(words []string) string {
	const width = 76
	var lines []string
	line := ""
	for _, word := range words {
		if line != "" && len(line)+1+len(word) > width {
			lines, line = append(lines, line), ""
		}
		line = strings.TrimPrefix(line+" "+word, " ")
	}
	return strings.Join(append(lines, line), "\n  ")
}

func (p *page) actions(actions []runner.Action) {
	p.WriteString("\nActions, and the variables that they take from -e (`pgrun status` runs `status`):\n\n")
	for _, a := range actions {
		fmt.Fprintf(p, "- `%s`", a.Name)
		if a.OneByOne {
			p.WriteString(", one host at a time")
		}
		p.WriteString("\n")
		for _, variable := range a.Takes {
			fmt.Fprintf(p, "  - `%s`: %s\n", variable.Name, variable.What)
		}
	}
}

// keys writes the keys of a struct, each with those below it. What is listed is
// an item of a list or mapping, and has no defaults: New makes none.
func (p *page) keys(v reflect.Value, prefix string, listed bool) error {
	t := v.Type()
	for i := range t.NumField() {
		f := t.Field(i)
		name, option, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		var err error
		switch {
		case !f.IsExported() || name == "-":
		case option == "inline" && f.Type.Kind() == reflect.Struct:
			err = p.keys(v.Field(i), prefix, listed)
		case option == "inline": // all other keys: the comment on the struct's own key tells
		case name == "":
			err = fmt.Errorf("%s.%s has no yaml tag", t, f.Name)
		default:
			err = p.key(t, f, v.Field(i), prefix+name, listed)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *page) key(t reflect.Type, f reflect.StructField, v reflect.Value, name string, listed bool) error {
	meaning, err := p.comments.of(t, f.Name)
	switch {
	case err != nil:
		return err
	case meaning == "":
		return fmt.Errorf("%s.%s has no comment: it would have no meaning in the reference", t, f.Name)
	case strings.Contains(f.Tag.Get("yaml"), "_") && strings.Contains(meaning, f.Name):
		return fmt.Errorf("the comment on %s.%s names the field, which readers of the reference do not know", t, f.Name)
	}
	fmt.Fprintf(p, "\n- **%s**: %s", name, typeName(f.Type))
	if !listed && !hasKeys(f.Type) {
		fmt.Fprintf(p, ", default %s", defaultText(v))
	}
	p.WriteString("\n")
	for line := range strings.Lines(meaning) {
		p.WriteString(strings.TrimRight("  "+line, " \n") + "\n")
	}
	return p.below(v, name, listed)
}

// below writes the keys of the struct that a value is or holds.
func (p *page) below(v reflect.Value, name string, listed bool) error {
	t := v.Type()
	for {
		switch t.Kind() {
		case reflect.Struct:
			if !hasKeys(t) {
				return nil
			}
			if t != v.Type() {
				v, listed = reflect.New(t).Elem(), true
			}
			return p.keys(v, name+".", listed)
		case reflect.Slice:
			name += "[]"
		case reflect.Map:
			name += ".<name>"
		case reflect.Pointer:
		default:
			return nil
		}
		t = t.Elem()
	}
}
