package main

import (
	"fmt"
	"path"
	"reflect"
	"strings"

	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// rolesDir has the pages of the roles, and nothing else.
const rolesDir = "roles"

const head = `# The roles

Each role is a section of the inventory. Its page lists its keys; a key that is omitted or null gets its default.
` + "`pgrun role NAME`" + ` prints the same text. ` + "`make generate`" + ` writes these pages from the source.

| role | purpose |
|---|---|
`

const actionsOfPlaybooks = `
## Actions

Your own playbooks can use the actions of the built-in ones:

- ` + "`site.yml`" + `: ` + "`check`" + ` refuses an unsafe run before anything is changed.
  ` + "`locales`" + ` installs the databases' [locales](databases.md#locales) on running members.
  ` + "`replace`" + ` adds an etcd member that has no data. ` + "`verify`" + ` compares the running
  state with the inventory again. ` + "`admit`" + ` opens a new cluster to applications, unless a repository has
  another cluster's backups. ` + "`restart`" + ` performs pending restarts.
  ` + "`complete`" + ` creates the extensions and slots that needed those restarts.
  ` + "`reconnect`" + ` applies changed settings to PgBouncer's clients. ` + "`archivable`" + ` refuses
  to continue if one of several repositories belongs to another cluster. ` + "`tighten`" + ` closes
  old ports in the firewall. ` + "`prove`" + ` tests a write through every balancer.
- ` + "`rolling-upgrade.yml`" + `: ` + "`ready`" + ` refuses to upgrade unhealthy hosts.
  ` + "`download`" + ` fetches the packages, ` + "`upgrade`" + ` installs and starts the new version, and
  ` + "`close`" + ` checks the result.
- ` + "`remove-node.yml`" + `: ` + "`removable`" + ` refuses an unsafe removal. ` + "`yield`" + ` switches over to
  another member. ` + "`leave`" + ` stops the host's services. ` + "`forget`" + ` and ` + "`remove`" + ` delete its
  Patroni and etcd membership. ` + "`drain`" + ` takes a balancer out of service, and ` + "`retire`" + ` stops
  all other services.
- ` + "`rotate-ca.yml`" + `: ` + "`replaceable`" + ` refuses while a host is missing. ` + "`introduce`" + ` distributes
  the new CA, ` + "`sign`" + ` makes new keys and certificates, and ` + "`forget`" + ` of pki drops
  the old CA. ` + "`reload`" + ` and ` + "`reread`" + ` make the services read their changed files.
  ` + "`rotatable`" + ` requires healthy members, unless the CA has expired.
  Then ` + "`replace-expired`" + ` and ` + "`restart-expired`" + ` come first.
- ` + "`startable`" + ` is part of status and of each planned restart: it finds what would keep a service from starting.
- ` + "`switchover`" + `, ` + "`pause`" + `, ` + "`resume`" + ` and ` + "`reinit`" + ` have playbooks of the same names.
`

// page accumulates the text of one role's reference.
type page struct {
	strings.Builder
	comments *commentIndex
}

// renderReference returns the index and a page for each role, by their paths below docs. The source is under root.
func renderReference(root string, registry runner.Registry) (map[string]string, error) {
	comments := &commentIndex{root: root, parsed: map[string]map[string]string{}}
	pages := map[string]string{}
	var rows strings.Builder
	for _, entry := range registry {
		p := page{comments: comments}
		if err := p.writeRole(entry); err != nil {
			return nil, fmt.Errorf("role %s: %w", entry.Name, err)
		}
		name := path.Join(rolesDir, entry.Name+".md")
		pages[name] = p.String()
		fmt.Fprintf(&rows, "| [%s](%s) | %s |\n", entry.Name, name, findPurpose(entry.Name, p.String()))
	}
	pages["roles.md"] = head + rows.String() + actionsOfPlaybooks
	return pages, nil
}

// findPurpose returns the first sentence of a role's page, without the role's name.
func findPurpose(role, text string) string {
	_, body, _ := strings.Cut(text, "\n")
	sentence, _, _ := strings.Cut(strings.Join(strings.Fields(body), " "), ". ")
	return strings.TrimPrefix(sentence, role+" ")
}

func (p *page) writeRole(entry runner.Entry) error {
	role := entry.New()
	v := reflect.ValueOf(role).Elem()
	about, err := p.comments.lookup(v.Type(), "")
	if err != nil {
		return err
	}
	// "Package aptrepo is ..." becomes "apt_repo is ...".
	if rest, ok := strings.CutPrefix(about, "Package "+path.Base(v.Type().PkgPath())); ok {
		about = entry.Name + rest
	}
	fmt.Fprintf(p, "# %s\n\n%s", entry.Name, about)
	if entry.Group != "" {
		fmt.Fprintf(p, "\nIt runs on the hosts in the group `%s`.\n", entry.Group)
	}
	if actor, ok := entry.Extended(role).(runner.Actor); ok {
		p.writeActions(actor.Actions())
	}
	if len(entry.Reads) > 0 {
		fmt.Fprintf(p, "\nIt also reads these sections of the host's configuration: %s.\n", strings.Join(entry.Reads, ", "))
	}
	p.WriteString("\nKeys:\n")
	if err := p.writeKeys(v, "", false); err != nil {
		return err
	}
	p.writeDefaults(role)
	return nil
}

// writeDefaults lists a role's default settings, each with its reason.
func (p *page) writeDefaults(role runner.Role) {
	r, ok := role.(interface{ Defaults() []postgres.Default })
	if !ok {
		return
	}
	p.WriteString("\nDefaults that pgrun sets unless `parameters` overrides them:\n")
	for _, d := range r.Defaults() {
		var settings []string
		for i, s := range d.Settings {
			if s = "`" + s + "`"; i+1 < len(d.Settings) {
				s += ","
			}
			settings = append(settings, s)
		}
		fmt.Fprintf(p, "\n- %s\n  %s\n", wrapWords(settings), wrapWords(strings.Fields(d.Why)))
	}
}

// wrapWords wraps words into the indented lines of a list item.
func wrapWords(words []string) string {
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

func (p *page) writeActions(actions []runner.Action) {
	p.WriteString("\nActions, and the variables that they accept with -e (`pgrun status` runs `status`):\n\n")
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

// writeKeys writes the keys of a struct, including nested keys. listed is true for an item of a list or mapping, which
// has no defaults because New creates no items.
func (p *page) writeKeys(v reflect.Value, prefix string, listed bool) error {
	t := v.Type()
	for i := range t.NumField() {
		f := t.Field(i)
		name, option, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		var err error
		switch {
		case !f.IsExported() || name == "-":
		case option == "inline" && f.Type.Kind() == reflect.Struct:
			err = p.writeKeys(v.Field(i), prefix, listed)
		case option == "inline": // catch-all for other keys, documented on the struct's own key
		case name == "":
			err = fmt.Errorf("%s.%s has no yaml tag", t, f.Name)
		default:
			err = p.writeKey(t, f, v.Field(i), prefix+name, listed)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *page) writeKey(t reflect.Type, f reflect.StructField, v reflect.Value, name string, listed bool) error {
	meaning, err := p.comments.lookup(t, f.Name)
	switch {
	case err != nil:
		return err
	case meaning == "":
		return fmt.Errorf("%s.%s has no comment: it would have no description in the reference", t, f.Name)
	case strings.Contains(f.Tag.Get("yaml"), "_") && strings.Contains(meaning, f.Name):
		return fmt.Errorf("the comment on %s.%s names the field by its Go name, which readers of the reference do not know",
			t, f.Name)
	}
	fmt.Fprintf(p, "\n- **%s**: %s", name, typeName(f.Type))
	if !listed && !hasKeys(f.Type) {
		fmt.Fprintf(p, ", default %s", defaultText(v))
	}
	p.WriteString("\n")
	for line := range strings.Lines(meaning) {
		p.WriteString(strings.TrimRight("  "+line, " \n") + "\n")
	}
	return p.writeNestedKeys(v, name, listed)
}

// writeNestedKeys writes the keys of v if it is a struct, or of the struct that it contains.
func (p *page) writeNestedKeys(v reflect.Value, name string, listed bool) error {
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
			return p.writeKeys(v, name+".", listed)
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
