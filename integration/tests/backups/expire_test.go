//go:build integration

package backups

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

const exitUsage, exitWouldChange = 4, 7

func runExpire(t *testing.T, c *harness.Cluster, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append([]string{"backup-expire.yml", "-i", c.Inventory(), "-e", "consent=minimum"}, args...)...)
}

func takeBackup(t *testing.T, c *harness.Cluster, kind string) {
	t.Helper()
	harness.Run(t, "backup.yml", "-i", c.Inventory(), "-e", "type="+kind).Want(t, 0)
}

func wantLabels(t *testing.T, c *harness.Cluster, want ...string) {
	t.Helper()
	if got := listLabels(t, c.Host("backup2")); !slices.Equal(got, want) {
		t.Fatalf("the backups are %v, want %v", got, want)
	}
}

// wantInSpan checks that the span of time after a phrase of the plan has a recovery target.
func wantInSpan(t *testing.T, plan harness.Result, phrase, target string) {
	t.Helper()
	span := regexp.MustCompile(phrase + ` from (\S+Z) to (\S+Z)`).FindStringSubmatch(plan.Output())
	moment := strings.TrimPrefix(target, "time=")[:len(time.DateTime)] + "Z"
	if span == nil || moment < span[1] || moment > span[2] {
		t.Errorf("%s is not in %q", moment, span)
	}
}

// expireAndRestore deletes backups, and compares restores with the plan. The table has 400 rows.
func expireAndRestore(t *testing.T, c *harness.Cluster) {
	host := c.Host("backup2")
	runExpire(t, c, "-e", "set="+listLabels(t, host)[0]).Want(t, harness.ExitRefused).WantMentions(t, "last full backup")
	lost, _ := addRows(t, c)
	takeBackup(t, c, "diff")
	takeBackup(t, c, "full")
	stays, _ := addRows(t, c)
	takeBackup(t, c, "diff")
	addRows(t, c)
	takeBackup(t, c, "incr")
	all := listLabels(t, host)

	harness.Run(t, "backup-expire.yml", "-i", c.Inventory(), "-e", "keep_full=1").Want(t, exitUsage)
	runExpire(t, c, "-e", "keep_full=0").Want(t, exitUsage)
	runExpire(t, c).Want(t, harness.ExitRefused).WantMentions(t, all[0], all[2])
	plan := runExpire(t, c, "--check", "-e", "keep_full=1").Want(t, exitWouldChange).WantMentions(t, all[0], all[1])
	wantInSpan(t, plan, "cannot restore the moments", lost)
	wantInSpan(t, plan, "can restore the moments", stays)
	wantLabels(t, c, all...)

	// With the links, deleting the manifests frees nothing, as on a disk of which root has filled the reserve.
	harness.Exec(t, host, "sh", "-c", "cd "+repositoryDir+" && for f in backup/minimum/2*/backup.manifest*; do "+
		"ln $f link$((n += 1)); done; mount -o remount,size=200m $PWD; cat /dev/zero >ballast; "+
		"test $(df --output=avail . | tail -1) = 0")
	harness.Run(t, "status", "-i", c.Inventory()).WantMentions(t, "other files, mostly in "+repositoryDir+"/ballast")
	harness.Exec(t, host, "mv", repositoryDir+"/ballast", repositoryDir+"/backup/minimum") // now backups fill the disk
	harness.Run(t, "status", "-i", c.Inventory()).WantMentions(t, "backup-expire.yml")
	runExpire(t, c, "-e", "keep_full=1").Want(t, 0)
	wantLabels(t, c, all[2:]...)
	runExpire(t, c, "-e", "keep_full=1", "--output", "json").WantUnchanged(t, 2)
	harness.Exec(t, host, "sh", "-c", "cd "+repositoryDir+" && rm */*/ballast link* && mount -o remount,size=4g $PWD")

	runExpire(t, c, "-e", "set="+all[3]).Want(t, 0).WantMentions(t, all[4], "no moment is lost")
	wantLabels(t, c, all[2])
	runExpire(t, c, "-e", "set="+all[3]).Want(t, 0).WantMentions(t, "has no backup "+all[3])
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)

	restore := []string{"restore.yml", "-i", c.Inventory(), "-e", "consent=minimum", "-e"}
	harness.Run(t, append(restore, lost)...).Want(t, harness.ExitRefused).WantMentions(t, "the oldest backup ended")
	harness.KillAtChange(t, 2, append(restore, stays)...)
	c.AwaitUnlocked(t)
	runExpire(t, c, "-e", "keep_full=1").Want(t, harness.ExitRefused).WantMentions(t, "being restored")
	harness.Run(t, append(restore, stays)...).Want(t, 0)
	if rows := harness.AppSQL(t, c.Host("db1"), "SELECT count(*) FROM kept"); rows != "600" {
		t.Errorf("the restored table has %s rows, want 600", rows)
	}
}

func retainByCount(t *testing.T, c *harness.Cluster) {
	c.RewriteInventory(t, "cipher_pass:", "keep_full: 2, keep_days: 14, cipher_pass:")
	harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, exitUsage).WantMentions(t, "cannot be combined with keep_days")
	c.RewriteInventory(t, "keep_days: 14, ", "")
	c.Site(t, "-e", "consent=minimum").Want(t, 0)
	takeBackup(t, c, "full")
	before := listLabels(t, c.Host("backup2"))
	takeBackup(t, c, "full")
	after := listLabels(t, c.Host("backup2"))
	if len(after) != 2 || after[0] != before[len(before)-1] {
		t.Fatalf("the backups were %v, and are %v", before, after)
	}
	runExpire(t, c, "-e", "set="+after[0]).Want(t, 0)
	wantLabels(t, c, after[1])
	wantRowsInCopy(t, c, "backup2", "latest=true", "600")
}
