//go:build integration

package members

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
	"github.com/pgrun/pgrun/integration/manual"
)

// TestDayTwo follows the links of "Day two" in docs/README.md, in order, with the inventory of the README. Every
// inventory diff must apply, and every command must succeed and print the lines shown, apart from numbers. A client
// writes throughout.
func TestDayTwo(t *testing.T) {
	t.Parallel()
	tasks, err := manual.Tasks(os.DirFS(harness.RepoPath(t, "docs")))
	harness.Must(t, err)
	c := harness.StartLab(t, lab.Config{Name: "daytwo", Ready: true, Hosts: []string{"db1", "db2", "db3", "db4", "db5",
		"lb1", "backup1"}})
	d := newManualUser(t, c)
	var w *harness.Traffic
	for _, task := range tasks {
		title, text := task.Title, task.Text
		if !fenced.MatchString(text) {
			continue
		}
		t.Run(title, func(t *testing.T) {
			d.prepareSection(t, title)
			for _, block := range fenced.FindAllStringSubmatch(text, -1) {
				switch block[1] {
				case "diff":
					d.applyDiff(t, block[2])
				case "console":
					d.runConsole(t, block[2])
				}
			}
		})
		if t.Failed() {
			return // the later sections depend on this one
		}
		if w == nil {
			w = c.StartWriting(t, "day_two")
		}
		w.AwaitWrites(t, 10*time.Second)
	}
	w.Stop()
	password, err := c.Secret("app") // the last section has rotated it
	harness.Must(t, err)
	w.Password = password
	w.Finish(t, "all tasks of day two, beside other tests", time.Minute)
}

var (
	fenced  = regexp.MustCompile("(?ms)^```(diff|console)\n(.*?)^```$")
	numbers = regexp.MustCompile(`[0-9]+(\\\.[0-9]+)*`)
)

// manualUser is an operator who follows the manual.
type manualUser struct {
	*harness.Cluster
	binDir string // a directory that contains pgrun
}

// newManualUser writes the README's inventory with the lab's addresses. Other lab settings are in group_vars.
func newManualUser(t *testing.T, c *harness.Cluster) *manualUser {
	t.Helper()
	d := &manualUser{c, t.TempDir()}
	_, rest, _ := strings.Cut(string(harness.ReadFile(t, harness.RepoPath(t, "README.md"))), "\n```yaml\nall:\n")
	example, _, _ := strings.Cut(rest, "\n```\n")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), "all:\n"+example+"\n"))
	harness.Must(t, os.Symlink(harness.Binary(t), filepath.Join(d.binDir, "pgrun")))
	return d
}

// prepareSection puts the hosts into the state that a section of the manual assumes.
func (d *manualUser) prepareSection(t *testing.T, title string) {
	switch title {
	case "Switch over":
		if d.Leader(t).Name == "db1" {
			harness.Run(t, "switchover.yml", "-i", d.Inventory()).Want(t, 0)
		}
		harness.Eventually(t, time.Minute, func(ctx context.Context) error {
			members, err := d.Members(ctx)
			if err == nil && !slices.ContainsFunc(members, func(m lab.Member) bool {
				return m.Name == "db1" &&
					m.Role == "quorum_standby"
			}) {
				err = fmt.Errorf("commits do not wait for db1 yet: %+v", members)
			}
			return err
		})
	case "Upgrade": // the manual shows a cluster that is up to date, and the mirror may be newer than the image
		harness.Run(t, "rolling-upgrade.yml", "-i", d.Inventory()).Want(t, 0)
	case "Replace a host that is lost":
		harness.Exec(t, d.Host("db3"), "systemctl", "stop", "patroni", "etcd", "ssh")
	case "Recover an etcd member":
		harness.Exec(t, d.Host("db2"), "sh", "-c", "systemctl stop etcd; rm -r /var/lib/etcd/*")
	}
}

// applyDiff applies a diff block to the inventory.
func (d *manualUser) applyDiff(t *testing.T, diff string) {
	t.Helper()
	var before, after strings.Builder
	for line := range strings.Lines(d.Here(diff)) {
		if line[0] != '+' {
			before.WriteString(line[1:])
		}
		if line[0] != '-' {
			after.WriteString(line[1:])
		}
	}
	text := string(harness.ReadFile(t, d.Inventory()))
	if strings.Count(text, before.String()) != 1 {
		t.Fatalf("the inventory has these lines %d times:\n%s\n%s", strings.Count(text, before.String()), before.String(),
			text)
	}
	harness.WriteFile(t, d.Inventory(), strings.Replace(text, before.String(), after.String(), 1))
}

// runConsole runs each $ command of a console block, and compares its output with the lines below it.
func (d *manualUser) runConsole(t *testing.T, session string) (all string) {
	t.Helper()
	for _, part := range strings.Split("\n"+session, "\n$ ")[1:] {
		line, shown, _ := strings.Cut(part, "\n")
		c := exec.CommandContext(t.Context(), "sh", "-c", line)
		c.Dir, c.Env = d.Dir, append(os.Environ(), "NO_COLOR=1", "PATH="+d.binDir+":"+os.Getenv("PATH"))
		out, err := c.CombinedOutput()
		t.Logf("$ %s\n%s", line, out)
		code := c.ProcessState.ExitCode()
		if err != nil && (code != harness.ExitWouldChange || !strings.Contains(line, "--check")) {
			t.Fatalf("%s: %v\n%s", line, err, harness.Tail(string(out), 6000))
		}
		wantLines(t, line, string(out), shown)
		all += string(out)
	}
	return all
}

// wantLines checks that the output has the lines that the manual shows, in order. Numbers may differ, also in host
// names, and "..." matches anything.
func wantLines(t *testing.T, command, out, shown string) {
	t.Helper()
	rest := strings.Split(out, "\n")
	for line := range strings.Lines(shown) {
		if line = collapseSpaces(line); line == "" || line == "..." {
			continue
		}
		pattern := numbers.ReplaceAllString(regexp.QuoteMeta(line), `[0-9.]+`)
		pattern = strings.NewReplacer(`\.\.\.`, `.*`, `[0-9.]+ s`, `([0-9.]+ min )?[0-9.]+ s`).Replace(pattern)
		found := slices.IndexFunc(rest, func(have string) bool {
			return regexp.MustCompile("^" + pattern + "( ([0-9]+ min )?[0-9.]+ s)?$").MatchString(collapseSpaces(have))
		})
		if found < 0 {
			t.Fatalf("%s does not print, in this place:\n%s\nbut\n%s", command, line, out)
		}
		rest = rest[found+1:]
	}
}

// collapseSpaces leaves one space between words, because column widths depend on the hosts.
func collapseSpaces(line string) string { return strings.Join(strings.Fields(line), " ") }
