package lastrelease

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles"
)

// baseVars has only the keys that are required, and in the group all, so that it overrides no example.
const baseVars = `all:
  vars:
    cluster: {name: orders}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true}
    haproxy: {statistics_password: !file secrets/statistics}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres: {roles: [{name: app}, {name: writers}, {name: analyst}], databases: [{name: app}, {name: wiki}]}
`

const baseHosts = `all:
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
    db4: {ansible_host: 10.0.0.14}
etcd: {hosts: {"db[1:3]": {}}}
postgres: {hosts: {"db[1:4]": {}}}
poolers: {hosts: {"db[1:4]": {}}}
`

const backupHost = `all: {vars: {pgbackrest: {cipher_pass: !file secrets/backups}}}
backup: {hosts: {backup1: {ansible_host: 10.0.0.31}}}
`

// TestYAMLBlocks plans each playbook, and site.yml with each inventory or part of one.
func TestYAMLBlocks(t *testing.T) {
	t.Parallel()
	count := 0
	for _, page := range listPages(t) {
		for _, b := range listBlocks(t, page) {
			if b.language == "yaml" {
				count++
				t.Run(b.place, func(t *testing.T) { checkYAML(t, page, b) })
			}
		}
	}
	wantAtLeast(t, count, 30, "blocks of YAML")
}

func checkYAML(t *testing.T, page string, b block) {
	switch {
	case page == "README.md":
		wantValidSite(t, b.text)
	case page == "docs/ec2-inventory.md":
		dir, problems := writeProject(t, map[string]string{"aws_ec2.yml": b.text}), &config.Problems{}
		options := inventory.Options{Paths: []string{filepath.Join(dir, "aws_ec2.yml")}, Listing: inventory.Unlisted}
		inventory.LoadWith(t.Context(), options, problems)
		must(t, problems.Err())
	case strings.Contains(b.text, "hosts: postgres\n"):
		dir := writeProject(t, map[string]string{"vars.yml": baseVars, "hosts.yml": baseHosts, "own.yml": b.text})
		wantAccepted(t, dir, "own.yml", "--syntax-check", "-i", "vars.yml", "-i", "hosts.yml")
	default:
		files, args := map[string]string{}, []string{"site.yml", "--syntax-check"}
		for i, source := range append(listSurroundings(t, page, b), nestPart(t, b)) {
			name := fmt.Sprintf("source%d.yml", i)
			files[name], args = source, append(args, "-i", name)
		}
		wantAccepted(t, writeProject(t, files), args...)
	}
}

// listSurroundings returns the rest of the inventory, which the page describes in words.
func listSurroundings(t *testing.T, page string, b block) []string {
	switch {
	case page == "docs/shared-backup-host.md":
		return []string{baseVars}
	case page == "docs/regions.md":
		return []string{readReleased(t, "playbooks/examples/two-regions.yml")}
	case page == "docs/sites.md":
		return []string{baseVars, baseHosts, "etcd: {hosts: {db4: {}, witness1: {}}}"}
	case page == "docs/monitoring.md" && strings.Contains(b.text, "watched_by"):
		return []string{baseVars, baseHosts, findBlock(t, page, "yaml")}
	case page == "docs/backups.md" && !strings.Contains(b.text, "archive_command"):
		return []string{baseVars, baseHosts, backupHost}
	}
	return []string{baseVars, baseHosts}
}

// nestPart puts a part of an inventory below the keys that its page leaves out.
func nestPart(t *testing.T, b block) string {
	t.Helper()
	const vars, postgres = "all:\n  vars:\n", "all:\n  vars:\n    postgres:\n"
	switch b.place {
	case "docs/backups.md:249", "docs/regions.md:34":
		return b.text
	case "docs/databases.md:45":
		return postgres + "      roles:\n      - name: app\n      - name: writers\n" + indent(b.text, 6)
	case "docs/databases.md:58", "docs/databases.md:79", "docs/databases.md:91":
		return postgres + "      databases:\n      - name: app\n" + indent(b.text, 8)
	case "docs/databases.md:73":
		return postgres + indent(b.text, 6)
	case "docs/databases.md:134":
		return postgres + "      databases:\n" + indent(b.text, 6)
	case "docs/delayed-replica.md:6":
		return "all:\n  hosts:\n" + indent(b.text, 4)
	}
	if strings.HasPrefix(b.text, "all:") {
		return b.text
	}
	// Any other variable would be accepted unread.
	startsSection := func(role string) bool { return strings.Contains("\n"+b.text, "\n"+role+":") }
	if !slices.ContainsFunc(roles.Registry().Names(), startsSection) {
		t.Fatalf("this is no section of a role:\n%s", b.text)
	}
	return vars + indent(b.text, 4)
}

// indent moves a text so that its first line is indented by n.
func indent(text string, n int) string {
	margin := text[:len(text)-len(strings.TrimLeft(text, " "))]
	var moved strings.Builder
	for line := range strings.Lines(text) {
		moved.WriteString(strings.Repeat(" ", n) + strings.TrimPrefix(line, margin))
	}
	return moved.String()
}
