package lastrelease

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// shownCommand matches a command after a prompt, in an indented block, or in backticks.
	shownCommand = regexp.MustCompile("(?m)^(?: *\\$ | {4,})pgrun ((?:.*\\\\\n)*.*)|`(?:sudo )?pgrun ([^`\n]*)`")
	shellWord    = regexp.MustCompile(`'[^']*'|"[^"]*"|\S+`)
)

// TestCommandLines takes each command as far as it gets without a host.
func TestCommandLines(t *testing.T) {
	t.Parallel()
	p, isSeen := writeProjects(t), map[string]bool{}
	for _, page := range listPages(t) {
		text := readReleased(t, page)
		for _, at := range shownCommand.FindAllStringSubmatchIndex(text, -1) {
			args := splitCommand(fillPlaceholders(text[max(at[2], at[4]):max(at[3], at[5])]))
			if line := strings.Join(args, " "); !isSeen[line] && !isSynopsis(line) {
				isSeen[line] = true
				t.Run(formatPlace(page, text[:at[0]]), func(t *testing.T) { p.checkCommand(t, args) })
			}
		}
	}
	wantAtLeast(t, len(isSeen), 150, "command lines")
}

// splitCommand returns the arguments before a comment, a pipe or a redirection.
func splitCommand(line string) (args []string) {
	for _, word := range shellWord.FindAllString(strings.ReplaceAll(line, "\\\n", " "), -1) {
		if slices.Contains([]string{"#", "|", ">", "<"}, word) {
			break
		}
		if word[0] == '\'' || word[0] == '"' {
			word = word[1 : len(word)-1]
		}
		args = append(args, word)
	}
	return args
}

func isSynopsis(line string) bool {
	return strings.HasPrefix(line, "COMMAND") || strings.HasPrefix(line, "PLAYBOOK") || line == "init --from" ||
		strings.HasPrefix(line, "exec PATTERN")
}

// projects are the directories in which the commands run. The first cluster of each is orders, the second milan.
type projects struct {
	oneCluster, twoClusters, withStandby, adopting string
	// invalid has an inventory that is refused, which stops a command before it contacts anything.
	invalid string
}

func writeProjects(t *testing.T) projects {
	t.Helper()
	prepared := strings.NewReplacer(
		"name: production", "name: orders", "paris", "orders",
		"members: true}", "members: true, next_certificate: !file next.crt, next_key: !file secrets/next.key}",
		"{name: app, password:", "{name: importer, password:", "owner: app", "owner: importer",
	)
	one := prepared.Replace(readReleased(t, "playbooks/examples/production.yml"))
	regions := prepared.Replace(readReleased(t, "playbooks/examples/two-regions.yml"))
	write := func(inventory string) string {
		return writeProject(t, map[string]string{
			"inventory.yml": inventory, "dba.yml": findBlock(t, "docs/ansible.md", "yaml"),
		})
	}
	return projects{
		oneCluster:  write(one),
		twoClusters: write(strings.Replace(regions, ", standby_of: orders", "", 1)),
		withStandby: write(regions),
		adopting:    write(strings.Replace(one, "name: orders", "name: orders\n      standby_of: postgresql://10.0.0.5", 1)),
		invalid:     write("all: [\n"),
	}
}

// fillPlaceholders replaces what a reader would have to replace.
func fillPlaceholders(line string) string {
	return strings.NewReplacer(
		"time=$before", "time=2027-01-01T12:00Z", "time=...", "time=2027-01-01T12:00Z", "=LOCATION", "=0/3000060",
		"BOOT-BUCKET", "boot", "BUCKET", "boot", "--binary ...", "--binary s3://boot/pgrun",
		"--private-key new", "--private-key secrets/ca.key",
	).Replace(line)
}

func (p projects) checkCommand(t *testing.T, args []string) {
	args = setValues(args, map[string]string{"-i": "inventory.yml"})
	readsInventory := []string{
		"audit", "connect", "drill", "history", "inventory", "logs", "put-secrets", "status", "user-data",
	}
	switch name := args[0]; {
	case strings.HasSuffix(name, ".yml"):
		p.checkPlaybook(t, args)
	case len(args) == 1 || slices.Contains(args, "--help"):
		wantAccepted(t, p.invalid, name, "--help")
	case name == "exec":
		wantAccepted(t, p.oneCluster, append(args, "--list-hosts")...)
	case slices.Contains(readsInventory, name):
		if output, _ := runPgrun(t, p.invalid, args...); !strings.Contains(output, "inventory.yml:1:") {
			t.Errorf("pgrun %s does not get as far as the inventory:\n%s", strings.Join(args, " "), output)
		}
	case name == "init" && !slices.Contains(args, "--from") && slices.Contains(args, "--name"):
		wantAccepted(t, t.TempDir(), args...)
	default: // it would ask a question, or connect to a server. An unknown flag is refused even with --help
		help := wantAccepted(t, p.invalid, append(args, "--help")...)
		if action := args[1]; action[0] != '-' && !strings.Contains(help, action) {
			t.Errorf("pgrun %s has no %s", name, action)
		}
	}
}

// checkPlaybook plans a playbook. The page's clusters, hosts and placeholders become those of a project.
func (p projects) checkPlaybook(t *testing.T, args []string) {
	dir, values := p.oneCluster, map[string]string{"consent": "orders", "host": "db3", "--limit": "db3"}
	switch line := strings.Join(args, " "); {
	case strings.Contains(line, "checkpoint="):
		dir, values = p.adopting, map[string]string{"consent": "orders", "to": "orders"}
	case strings.HasPrefix(line, "region-"):
		dir, values = p.withStandby, map[string]string{"consent": "milan", "to": "milan"}
	case strings.HasPrefix(line, "clone.yml"):
		dir, values = p.twoClusters, map[string]string{"from": "orders", "-l": "milan"}
	case slices.Contains(args, "-l"):
		dir, values = p.twoClusters, map[string]string{"-l": "milan"}
	}
	args = setValues(args, values)
	if slices.Contains(args, "--local") {
		args = append(args, "--as", "db1")
	}
	wantAccepted(t, dir, append(args, "--syntax-check")...)
}

// setValues replaces the values of the named flags and variables, where a command has them.
func setValues(args []string, values map[string]string) []string {
	args = slices.Clone(args)
	for i := 1; i < len(args); i++ {
		if value, ok := values[args[i-1]]; ok {
			args[i] = value
		} else if name, _, isVariable := strings.Cut(args[i], "="); isVariable && values[name] != "" {
			args[i] = name + "=" + values[name]
		}
	}
	return args
}
