//go:build integration

package members

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
	"github.com/pgrun/pgrun/integration/manual"
)

// TestDayTwo follows the links of "Day two" in docs/README.md, in order, with the inventory there. Every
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
		if len(manual.Blocks(task.Text)) == 0 {
			continue
		}
		t.Run(task.Title, func(t *testing.T) {
			d.prepareSection(t, task.Title)
			d.followTask(t, task)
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

// newManualUser writes the inventory of "Day two" with the lab's addresses. Other lab settings are in group_vars.
func newManualUser(t *testing.T, c *harness.Cluster) *manualUser {
	t.Helper()
	d := &manualUser{Cluster: c, binDir: t.TempDir()}
	_, rest, _ := strings.Cut(string(harness.ReadFile(t, harness.RepoPath(t, "docs/README.md"))), "\n```yaml\nall:\n")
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
