package control

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// serverSection has a key of each kind.
type serverSection struct {
	Days       int               `yaml:"days"`
	Parameters map[string]string `yaml:"parameters"`
	Rules      []string          `yaml:"rules"`
	Roles      []struct {
		Name  string        `yaml:"name"`
		Login config.Secret `yaml:"login"`
	} `yaml:"roles"`
}

func (*serverSection) Validate(*runner.View)                       {}
func (*serverSection) Apply(context.Context, *runner.Target) error { return nil }

const teamInventory = `all:
  hosts: {db1: {ansible_host: 10.0.0.1}, db2: {ansible_host: 10.0.0.2}}
  vars:
    cluster: {name: orders}
    server:
      parameters: {work_mem: 4MB}
      rules: [host all all 10.1.0.0/16 cert, host all all 10.2.0.0/16 cert]
      roles: [{name: app, login: !file secrets/app}]
`

// checkout is a directory with the inventory of a lab's cluster.
type checkout struct {
	*lab
	dir string
}

// newCheckout returns a checkout that has been applied once.
func newCheckout(t *testing.T, hasGit bool) checkout {
	c := checkout{newLab(t), t.TempDir()}
	c.machines = map[string]*fake.Host{"db1": fake.New(), "db2": fake.New()}
	c.more = runner.Registry{{Name: "server", New: func() runner.Role { return &serverSection{Days: 14} }}}
	c.write("inventory.yml", teamInventory)
	c.write("secrets/app", "first-secret")
	c.write("play.yml", "- {hosts: all, roles: [thing, server]}\n")
	c.write("action.yml", "- {hosts: all, roles: [{role: thing, action: change}]}\n")
	c.write(".gitignore", "secrets\n")
	if hasGit {
		c.runShell("git init -q")
		c.commit(-time.Hour)
	}
	c.apply().wantQuiet()
	return c
}

func (c checkout) write(name, text string) {
	c.t.Helper()
	path, now := filepath.Join(c.dir, name), time.Now() // the kernel's own time for a file may lag
	c.must(os.MkdirAll(filepath.Dir(path), 0o700))
	c.must(os.WriteFile(path, []byte(text), 0o600))
	c.must(os.Chtimes(path, now, now))
}

func (c checkout) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// edit writes the first inventory with replacements.
func (c checkout) edit(pairs ...string) {
	c.write("inventory.yml", strings.NewReplacer(pairs...).Replace(teamInventory))
}

func (c checkout) runShell(line string) {
	c.t.Helper()
	command := exec.CommandContext(c.t.Context(), "sh", "-ec", line)
	command.Dir, command.Env = c.dir, append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull)
	if output, err := command.CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v\n%s", line, err, output)
	}
}

func (c checkout) commit(fromNow time.Duration) {
	c.runShell("git add -A; GIT_COMMITTER_DATE=" + time.Now().Add(fromNow).Format(time.RFC3339) +
		" git -c user.name=test -c user.email=test@example.com commit -qm change")
}

// copyAll returns a copy with the same times of files.
func (c checkout) copyAll() checkout {
	other := checkout{c.lab, c.t.TempDir()}
	c.runShell("cp -a . " + other.dir)
	return other
}

// cloneShallow returns what a CI job has: one commit, and new files.
func (c checkout) cloneShallow() checkout {
	other := checkout{c.lab, c.t.TempDir()}
	c.runShell("git clone -q --depth 1 file://$PWD " + other.dir + "; cp -r secrets " + other.dir)
	return other
}

// teamRun is the result of a run. Its screen has single spaces.
type teamRun struct {
	t *testing.T
	Summary
	screen     string
	hasApplied bool
}

func (c checkout) apply(extra ...string) teamRun { return c.runWith("play.yml", Options{}, extra...) }

func (c checkout) runWith(playbook string, o Options, extra ...string) teamRun {
	c.t.Helper()
	o.Registry, o.Problems, o.Transport, c.log = c.registry(), &config.Problems{}, c.lab, nil
	o.Inventory = inventory.Load([]string{filepath.Join(c.dir, "inventory.yml")}, extra, o.Problems)
	o.Playbook = playbooks.Load(filepath.Join(c.dir, playbook), o.Inventory.Files, o.Problems)
	plan, err := Prepare(c.t.Context(), o)
	c.must(err)
	var screen strings.Builder
	shown := report.Plain(&screen, report.Options{})
	summary := Run(c.t.Context(), plan, Operator{Report: shown.Event})
	shown.Event(summary.Recap())
	c.must(shown.Close())
	return teamRun{c.t, summary, strings.Join(strings.Fields(screen.String()), " "), len(c.log) > 0}
}

func (r teamRun) want(isRight bool, what string, texts []string) {
	r.t.Helper()
	if !isRight || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(r.screen, text) }) {
		r.t.Errorf("want %s with %q, got:\n%s", what, texts, r.screen)
	}
}

func (r teamRun) wantQuiet(texts ...string) {
	r.t.Helper()
	r.want(r.OK() && !strings.Contains(r.screen, "warning"), "success without a warning", texts)
}

func (r teamRun) wantWarning(texts ...string) {
	r.t.Helper()
	r.want(r.OK(), "success", append(texts, "warning"))
}

func (r teamRun) wantRefusal(texts ...string) {
	r.t.Helper()
	r.want(r.Kinds[advice.KindRefused] && !r.hasApplied, "a refusal before any change", texts)
}

func (c checkout) readRecord(host string) string {
	return c.machines[host].Content(revision.Path("orders"))
}

func (c checkout) readLog(host string) revision.Log {
	return revision.Read(c.t.Context(), c.machines[host], "orders").Log
}
