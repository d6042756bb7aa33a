//go:build integration

package backups

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const repositoryDir = "/var/lib/pgbackrest"

// TestReplaceAndExpire replaces the backup host in three ways, deletes backups on a full disk, and restores. It runs on
// Debian 12, whose pgBackRest is the oldest that pgrun supports.
func TestReplaceAndExpire(t *testing.T) {
	t.Parallel()
	hosts := []string{"db1", "backup1", "backup2"}
	c := harness.StartLab(t, lab.Config{Name: "replace", Release: "bookworm", Hosts: hosts})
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
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"by the manual", replaceByManual},
		{"with a stale copy", replaceWithStaleCopy},
		{"after its loss", replaceLostHost},
		{"expire", expireAndRestore},
		{"retention by count", retainByCount},
		{"with a copy of a former timeline", replaceWithFormerTimeline},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) {
			return
		}
	}
}

// runOnController runs commands of the manual, in which ssh reaches the lab's hosts by their names.
func runOnController(t *testing.T, c *harness.Cluster, commands string) {
	t.Helper()
	ssh := fmt.Sprintf(`set -eo pipefail
ssh() {
  case $1 in backup1) to=%s;; backup2) to=%s;; *) return 1;; esac
  command ssh -F /dev/null -i key -o UserKnownHostsFile=known_hosts %s@$to "${@:2}"
}
`, c.Host("backup1").Address, c.Host("backup2").Address, lab.User)
	harness.RunCommand(t, c.Dir, "bash", "-c", ssh+commands)
}

// swapBackupHost puts a host in place of another, and runs site.yml twice. It returns the first run, which must warn of
// the former host if, and only if, its service still runs.
func swapBackupHost(t *testing.T, c *harness.Cluster, from, to string) harness.Result {
	t.Helper()
	renameBackupHost(t, c, from, to)
	c.Site(t).Want(t, harness.ExitRefused).WantMentions(t, "consent=minimum")
	r := harness.Run(t, "site.yml", "-i", c.Inventory(), "-e", "consent=minimum").Want(t, 0)
	_, err := c.Host(from).Exec(t.Context(), "systemctl", "is-active", "pgbackrest") // also fails on a lost host
	if runs := err == nil; runs != strings.Contains(r.Output(), "the former backup host "+from+" gets no more WAL") {
		t.Errorf("the service of %s runs: %t, but the run has printed:\n%s", from, runs, r.Output())
	}
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
	c.Site(t).WantUnchanged(t, 2)
	return r
}

// addRows adds 100 rows in a segment of their own. It returns a recovery target after them, and the segment.
func addRows(t *testing.T, c *harness.Cluster) (target, segment string) {
	t.Helper()
	db := c.Host("db1")
	harness.AppSQL(t, db, "INSERT INTO kept SELECT generate_series(1, 100)")
	harness.SQL(t, db, "SELECT pg_sleep(1.1)") // pgBackRest has the end of a backup in whole seconds
	target = "time=" + harness.SQL(t, db, `SELECT to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`)
	harness.AppSQL(t, db, "COMMENT ON TABLE kept IS 'a commit after the target'")
	return target, switchSegment(t, c)
}

// wantRowsInCopy restores a copy on the backup host, and counts its rows.
func wantRowsInCopy(t *testing.T, c *harness.Cluster, host, target, want string) {
	t.Helper()
	harness.Run(t, "restore-copy.yml", "-i", c.Inventory(), "-e", target).Want(t, 0)
	if got := harness.Exec(t, c.Host(host), "runuser", "-u", "postgres", "--", "psql", "-XAt", "-h", repositoryDir+"/copy",
		"-c", "SELECT count(*) FROM kept", "app"); got != want {
		t.Errorf("%s has %s rows, want %s", target, got, want)
	}
	harness.Run(t, "restore-copy.yml", "-i", c.Inventory(), "-e", "end=true").Want(t, 0)
}

func listLabels(t *testing.T, h *lab.Host) []string {
	t.Helper()
	return strings.Fields(harness.Exec(t, h, "sh", "-c", "cd "+repositoryDir+"/backup/minimum && ls -d 2*"))
}

func wantNoUnits(t *testing.T, h *lab.Host) {
	t.Helper()
	if units := harness.Exec(t, h, "systemctl", "list-units", "--state=active", "--no-legend", "pgbackrest*",
		"pgrun-*.timer"); units != "" {
		t.Errorf("%s still has:\n%s", h.Name, units)
	}
}

// wipeHost removes what makes a host a backup host, and keeps its packages to save time.
func wipeHost(t *testing.T, h *lab.Host) {
	t.Helper()
	harness.Exec(t, h, "rm", "-rf", "/etc/pgbackrest", "/etc/ssl/pgrun", repositoryDir)
}

// replaceByManual loses no moment, not even one between the two hosts.
func replaceByManual(t *testing.T, c *harness.Cluster) {
	runOnController(t, c, harness.FindSQL(t, "backups.md", "ssh backup1 'sudo systemctl disable"))
	wantNoUnits(t, c.Host("backup1"))
	between, _ := addRows(t, c)
	runOnController(t, c, harness.FindSQL(t, "backups.md", "ssh backup2 sudo useradd"))
	swapBackupHost(t, c, "backup1", "backup2")
	if labels := listLabels(t, c.Host("backup2")); len(labels) != 1 {
		t.Errorf("the archive is complete, but there are the backups %v", labels)
	}
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
	wantRowsInCopy(t, c, "backup2", between, "100")
	wipeHost(t, c.Host("backup1"))
}

// replaceWithStaleCopy copies the repository while the old host goes on receiving WAL.
func replaceWithStaleCopy(t *testing.T, c *harness.Cluster) {
	runOnController(t, c, "ssh backup2 sudo tar -C /var/lib -c pgbackrest | ssh backup1 sudo tar -C /var/lib -x")
	addRows(t, c)
	_, segment := addRows(t, c)
	c.AwaitArchived(t, segment)
	r := swapBackupHost(t, c, "backup2", "backup1").WantMentions(t, "lacks the WAL segment", "incr backup")
	wantRowsInCopy(t, c, "backup1", "latest=true", "300")
	stopFormerHost(t, c.Host("backup2"), r)
	wipeHost(t, c.Host("backup2"))
}

// replaceLostHost gives backup2 a disk that can be shrunk.
func replaceLostHost(t *testing.T, c *harness.Cluster) {
	harness.Must(t, c.Host("backup1").Kill(t.Context()))
	addRows(t, c)
	harness.Exec(t, c.Host("backup2"), "mount", "--mkdir", "-t", "tmpfs", "-o", "size=4g,mode=755", "disk", repositoryDir)
	swapBackupHost(t, c, "backup1", "backup2").WantMentions(t, "full backup")
	c.Hosts = slices.DeleteFunc(c.Hosts, func(h *lab.Host) bool { return h.Name == "backup1" })
	wantRowsInCopy(t, c, "backup2", "latest=true", "400")
}

// replaceWithFormerTimeline sets the backup host up again, from a copy that lacks the newest timeline.
func replaceWithFormerTimeline(t *testing.T, c *harness.Cluster) {
	db, host := c.Host("db1"), c.Host("backup2")
	target, segment := addRows(t, c)
	c.AwaitArchived(t, segment)
	rows, data := harness.InApp(t, db, "SELECT count(*) FROM kept"), harness.SQL(t, db, "SHOW data_directory")
	harness.Exec(t, host, "cp", "-a", repositoryDir, "/var/tmp/older")
	harness.Exec(t, db, "systemctl", "restart", "patroni") // it comes back on a new timeline
	c.AwaitMembers(t, 2*time.Minute)
	harness.AwaitAnswer(t, db, "postgres", "SELECT pg_is_in_recovery()", "f")
	_, segment = addRows(t, c)
	c.AwaitArchived(t, segment)
	harness.Exec(t, host, "sh", "-ec", "systemctl stop pgbackrest; rm -r /etc/pgbackrest "+repositoryDir+"/*; "+
		"cp -a /var/tmp/older/. "+repositoryDir)

	r := harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, 0).WantMentions(t, "no moment before the next backup")
	advice := regexp.MustCompile("as postgres: `([^`]+)`").FindStringSubmatch(r.Output())
	if advice == nil {
		t.Fatalf("no command archives the history file:\n%s", r.Stdout)
	}
	harness.Exec(t, db, "runuser", "-u", "postgres", "--", "sh", "-c", strings.Replace(advice[1], "DATA", data, 1))
	wantRowsInCopy(t, c, "backup2", target, rows)
}
