package command

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pgrun/pgrun/command/internal/shell"
	"github.com/pgrun/pgrun/roles"
)

const completedInventory = `all:
  vars:
    cluster: {name: orders}
    postgres:
      roles: [{name: app, password: !command [touch, ran]}]
      databases: [{name: shop}]
  children:
    postgres: {hosts: {"db[1:2]": {ansible_password: !command [touch, ran]}}}
    balancers: {hosts: {lb1: {}}}
`

// inCompletionDir changes to a directory with inventories and playbooks.
func inCompletionDir(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	if err := os.Mkdir("stage", 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"inventory.yml":   completedInventory,
		"stage/hosts.yml": "etcd: {hosts: {test1: {}}}",
		"stage/notes.txt": "",
		"mine.yml":        "- {hosts: all, roles: [{role: os, tags: [base, early]}, nonsense]}",
		"broken.yml":      "{[",
	} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := syscall.Mkfifo("pipe", 0o600); err != nil {
		t.Fatal(err)
	}
}

// completionsOf returns the words that a line can be completed to. ^ is the cursor, if that is not at the end.
func completionsOf(typed string) string {
	before, after, _ := strings.Cut(typed, "^")
	line := shell.Read("pgrun "+before, after)
	var words []string
	for _, choice := range (&program{registry: roles.Registry()}).completeLine(line) {
		words = append(words, line.Word+choice.Rest)
	}
	slices.Sort(words)
	return strings.Join(slices.Compact(words), " ")
}

func TestComplete(t *testing.T) {
	inCompletionDir(t)
	for typed, want := range map[string]string{
		"s": "schema site.yml stage/ start.yml status stop.yml switchover.yml system-upgrade.yml",

		"m":                                   "major-upgrade-undo.yml major-upgrade.yml man mine.yml",
		"logs --service etcd,p":               "etcd,patroni etcd,pgbackrest etcd,pgbouncer etcd,postgres",
		"inv":                                 "inventory",
		"_":                                   "",
		"stage/":                              "stage/hosts.yml",
		"-C -l db1 rol":                       "role rolling-upgrade.yml",
		"site.yml s":                          "",
		"site.yml --li":                       "--limit --list-hosts --list-tasks",
		"--li^ status":                        "--limit",
		"site.yml -i":                         "-i",
		"role -":                              "--help",
		"version ":                            "--help",
		"site.yml -i stage/":                  "stage/hosts.yml stage/notes.txt",
		"site.yml --inventory=sta":            "--inventory=stage/",
		"site.yml -l ":                        "all balancers db1 db2 lb1 postgres",
		"-l d^ site.yml":                      "db1 db2",
		"site.yml -Cl l":                      "lb1",
		"site.yml -ll":                        "-llb1",
		"site.yml --limit=db1,l":              "--limit=db1,lb1",
		"site.yml -l 'all:!d":                 "all:!db1 all:!db2",
		"site.yml -l @m":                      "@mine.yml",
		"-i stage/hosts.yml status -l ":       "all etcd test1",
		"status -l t^ -i stage/hosts.yml":     "test1",
		"status -i broken.yml -l ":            "",
		"status -i missing.yml -l ":           "",
		"status -i pipe -l ":                  "",
		"site.yml --local --as ":              "db1 db2 lb1",
		"inventory --host ":                   "db1 db2 lb1",
		"inventory --explain l":               "lb1",
		"inventory --graph ":                  "all balancers postgres",
		"switchover.yml -e ":                  "force= reindex= to=",
		"switchover.yml -e to=d":              "to=db1 to=db2",
		"-e h^ remove-node.yml":               "host=",
		"reinit.yml -e 'a=b host=l":           "a=b host=lb1",
		"restore.yml -e consent=":             "consent=orders",
		"backup.yml -e type=":                 "type=diff type=full type=incr",
		"destroy.yml -e backups=":             "backups=delete backups=keep",
		"region-failover.yml -e to=":          "to=orders",
		"bundle.yml -e to=":                   "to=stage/",
		"restore.yml -e time=":                "",
		"stop.yml -e ":                        "consent= force=",
		"help sto":                            "stop.yml",
		"site.yml -e @b":                      "@broken.yml",
		"-t etc":                              "etcd",
		"mine.yml --skip-tags base,":          "base,base base,early",
		"broken.yml -t ":                      "",
		"pipe -e to":                          "",
		"exec d":                              "db1 db2",
		"exec all --become-m":                 "--become-method",
		"status --become-password-file m":     "mine.yml",
		"role pa":                             "pacemaker patroni",
		"completion ":                         "bash fish zsh",
		"site.yml --tr":                       "--trust-files",
		"connect --tr":                        "--trust-files",
		"init --topology s":                   "simple",
		"status --output ":                    "html json text",
		"drill --kill ":                       "balancer etcd host leader replica",
		"drill --yes ":                        "orders",
		"user-data --arch ":                   "amd64 arm64",
		"connect --role ":                     "app",
		"connect --database ":                 "shop",
		"connect --exec -- --com":             "",
		"site.yml --forks ":                   "",
		"site.yml --no-such-flag --output js": "json",
	} {
		if got := completionsOf(typed); got != want {
			t.Errorf("%q: got %q, want %q", typed, got, want)
		}
	}
	if ran, _ := filepath.Glob("ran"); ran != nil {
		t.Error("completing ran a !command")
	}
}

func TestEachFlagAndCommandIsDescribed(t *testing.T) {
	p := &program{}
	help := p.completeLine(shell.Line{Word: "--"})
	for _, cmd := range p.newApp().VisibleCommands() {
		help = append(help, completer{program: p}.subcommandNames(cmd.Name)...)
		help = append(help, p.completeLine(shell.Line{Before: []string{cmd.Name}, Word: "--"})...)
	}
	for _, choice := range help {
		if choice.About == "" {
			t.Errorf("the help has no entry for %q, so the man page and the completion have none", choice.Rest)
		}
	}
}

func TestOnlyLinuxIsAHost(t *testing.T) {
	if err := checkLocalOS("linux"); err != nil {
		t.Error(err)
	}
	var output strings.Builder
	if code := printError(&output, checkLocalOS("darwin")); code != 4 ||
		!strings.Contains(output.String(), "leave --local out") {
		t.Errorf("exit %d: %s", code, &output)
	}
}
