//go:build integration

package backups

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestBackupsOutOfSight has backups that exist, but that pgrun could take for lost: on a former backup host, and under
// another cluster's name.
func TestBackupsOutOfSight(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "uncopied", Ready: true, Hosts: []string{"db1", "backup1", "backup2"}})
	text, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text+
		`    pgbackrest: {cipher_pass: !file secrets/backups}
  children:
    etcd: {hosts: {db1: {}}}
    postgres:
      hosts:
        db1: {ansible_host: 10.0.0.11}
    backup:
      hosts:
        backup1: {ansible_host: 10.0.0.31}
`)))
	c.Site(t).Want(t, 0)
	harness.AppSQL(t, c.Host("db1"), "CREATE TABLE kept (id int)")
	target, segment := addRows(t, c)
	c.AwaitArchived(t, segment)
	t.Run("under another name", func(t *testing.T) { showUnderOtherName(t, c) })
	t.Run("copied after the run", func(t *testing.T) { copyAfterRun(t, c, target) })
	t.Run("copied after the check", func(t *testing.T) { copyAfterCheck(t, c, target) })
	t.Run("back to a stale repository", func(t *testing.T) { returnToStaleHost(t, c) })
	t.Run("back to former timelines", func(t *testing.T) { returnToFormerTimeline(t, c) })
}

const lostMoments = "can no longer be restored"

func showUnderOtherName(t *testing.T, c *harness.Cluster) {
	c.RewriteInventory(t, "name: minimum", "name: other")
	defer c.RewriteInventory(t, "name: other", "name: minimum")
	r := harness.Run(t, "status", "-i", c.Inventory()).Want(t, harness.ExitRefused).
		WantMentions(t, "has backups of the cluster minimum, and none of other")
	if strings.Contains(r.Output(), "rm /etc/pgbackrest") {
		t.Errorf("status advises a new repository:\n%s", r.Stdout)
	}
}

func renameBackupHost(t *testing.T, c *harness.Cluster, from, to string) {
	t.Helper()
	entry := func(name string) string { return fmt.Sprintf("%s: {ansible_host: %s}", name, c.Host(name).Address) }
	c.RewriteInventory(t, entry(from), entry(to))
}

// runCopyAdvice runs the two ssh commands that a run has printed.
func runCopyAdvice(t *testing.T, c *harness.Cluster, r harness.Result) {
	t.Helper()
	advice := regexp.MustCompile("`(ssh [^`]+)`").FindAllStringSubmatch(r.Output(), 2)
	if len(advice) != 2 {
		t.Fatalf("no commands copy the repository:\n%s", r.Stdout)
	}
	harness.RunCommand(t, c.Dir, "bash", "-c", fmt.Sprintf(`set -eo pipefail
ssh() { command ssh -F /dev/null -i key -o UserKnownHostsFile=known_hosts %s@"$@"; }
%s
%s`, lab.User, advice[0][1], advice[1][1]))
}

// stopFormerHost runs the command that a run has printed for the former backup host.
func stopFormerHost(t *testing.T, h *lab.Host, r harness.Result) {
	t.Helper()
	advice := regexp.MustCompile("run `(sudo systemctl disable[^`]+)` on " + h.Address.String()).
		FindStringSubmatch(r.Output())
	if advice == nil {
		t.Fatalf("no command stops the old host:\n%s", r.Stdout)
	}
	harness.Exec(t, h, "sh", "-c", advice[1])
	wantNoUnits(t, h)
}

func copyAfterRun(t *testing.T, c *harness.Cluster, target string) {
	harness.Run(t, "remove-node.yml", "-i", c.Inventory(), "--check", "-e", "host=backup1").
		WantMentions(t, "backup1 keeps backups", "docs/backups.md#replace-the-backup-host")
	renameBackupHost(t, c, "backup1", "backup2")
	r := harness.Run(t, "site.yml", "-i", c.Inventory(), "-e", "consent=minimum").Want(t, 0).
		WantMentions(t, "the moments from 2", lostMoments)
	stopFormerHost(t, c.Host("backup1"), r)
	harness.Run(t, "restore-copy.yml", "-i", c.Inventory(), "-e", target).Want(t, harness.ExitRefused).
		WantMentions(t, "copy the older backups from the former host")
	runCopyAdvice(t, c, r)
	harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
	wantRowsInCopy(t, c, "backup2", target, "100")
}

func copyAfterCheck(t *testing.T, c *harness.Cluster, target string) {
	wipeHost(t, c.Host("backup1"))
	renameBackupHost(t, c, "backup2", "backup1")
	r := harness.Run(t, "site.yml", "-i", c.Inventory(), "--check").WantMentions(t, "the moments from 2", lostMoments)
	stopFormerHost(t, c.Host("backup2"), r)
	runCopyAdvice(t, c, r)
	if r = c.Site(t, "-e", "consent=minimum").Want(t, 0); strings.Contains(r.Output(), lostMoments) {
		t.Errorf("the repository was copied, but the run warns:\n%s", r.Stdout)
	}
	wantRowsInCopy(t, c, "backup1", target, "100")
}

// returnToHost puts back a backup host that has kept its configuration and its repository. It returns the run.
func returnToHost(t *testing.T, c *harness.Cluster, from, to string) harness.Result {
	t.Helper()
	renameBackupHost(t, c, from, to)
	named := []string{"the moments from 2", lostMoments, "the repository on " + to + " ends with", "sudo tar"}
	harness.Run(t, "site.yml", "-i", c.Inventory(), "--check").WantMentions(t, named...)
	r := harness.Run(t, "site.yml", "-i", c.Inventory(), "-e", "consent=minimum").Want(t, 0).
		WantMentions(t, append(named, "incr backup")...)
	_, segment := addRows(t, c)
	c.AwaitArchived(t, segment)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
	wantRowsInCopy(t, c, to, "latest=true", harness.InApp(t, c.Host("db1"), "SELECT count(*) FROM kept"))
	return r
}

func returnToStaleHost(t *testing.T, c *harness.Cluster) {
	_, segment := addRows(t, c)
	c.AwaitArchived(t, segment)
	returnToHost(t, c, "backup1", "backup2").WantMentions(t, "lacks the WAL segment")
}

func returnToFormerTimeline(t *testing.T, c *harness.Cluster) {
	db := c.Host("db1")
	harness.Exec(t, db, "systemctl", "restart", "patroni") // it comes back on a new timeline
	c.AwaitMembers(t, 2*time.Minute)
	harness.AwaitAnswer(t, db, "postgres", "SELECT pg_is_in_recovery()", "f")
	target, segment := addRows(t, c)
	c.AwaitArchived(t, segment)
	rows := harness.InApp(t, db, "SELECT count(*) FROM kept")
	r := returnToHost(t, c, "backup2", "backup1").WantMentions(t, "no moment before the next backup")
	runCopyAdvice(t, c, r)
	harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0)
	wantRowsInCopy(t, c, "backup1", target, rows)
	c.Site(t).WantUnchanged(t, 2)
}
