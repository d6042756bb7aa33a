//go:build integration

package large_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	archiveDirs = 1060 // a day at 50 MB/s
	archivePath = "/var/lib/pgbackrest/archive/orders/17-1"
)

// archiveFiller adds empty segments after the real ones. Those of the first 100 directories are an hour old.
const archiveFiller = `my ($path, $count) = @ARGV; chdir $path or die "$path: $!";
my %real = map { substr($_, 17, 24) => 1 } glob "0000000100000000/*-*";
for my $block (0 .. $count - 1) {
  my $dir = sprintf "00000001%08X", $block; mkdir $dir;
  my ($first, @more) = map { "$dir/$_-" . "0" x 40 . ".zst" } grep { !$real{$_} } map { sprintf "$dir%08X", $_ } 0..255;
  open my $file, ">", $first or die $!;
  utime time - 3600, time - 3600, $first if $block < 100;
  link $first, $_ or die $! for @more;
}`

type archiveLab struct {
	*harness.Cluster
	db, store *lab.Host
}

// TestLargeArchive counts the listings of the scan, the status and a restore, with a busy day's WAL since the backup.
func TestLargeArchive(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "large-archive", Ready: true, Hosts: []string{"db1", "backup1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(slowlab.OneMemberInventory)))
	c.Site(t).Want(t, 0)
	l := archiveLab{c, c.Host("db1"), c.Host("backup1")}
	harness.AppSQL(t, l.db, "CREATE TABLE kept AS SELECT 7 n")
	moment := time.Now()
	harness.AppSQL(t, l.db, "DROP TABLE kept")
	// A recovery reads ahead, and must not reach the empty segments.
	harness.AppSQL(t, l.db, "CREATE TABLE padding AS SELECT generate_series(1, 100000)")
	l.archiveSegment(t)
	small, _ := l.timeStatus(t)
	l.skipWAL(t)
	l.countListings(t)
	t.Run("scan", l.checkScans)
	t.Run("status", func(t *testing.T) {
		l.wantListings(t, 0, 4, func() { l.showStatus(t).Want(t, 0) })
		large, floor := l.timeStatus(t)
		t.Logf("the status takes %s, and took %s with a small archive; SSH takes %s", large, small, floor)
		harness.CheckBudget(t, "the status", large, floor*5/2)
		l.wantListings(t, 0, 16, func() { l.Site(t).Want(t, 0) })
	})
	t.Run("lost segment", l.loseSegment)
	t.Run("restore", func(t *testing.T) {
		listed := l.wantListings(t, 100, 130, func() {
			harness.Run(t, "restore.yml", "-i", c.Inventory(), "-e", harness.TimeTarget(moment), "-e", "consent=orders").
				Want(t, 0)
		})
		listed = slices.DeleteFunc(listed, func(dir string) bool { // those with real WAL still grow
			return dir[8:] == "00000000" || dir[8:] == fmt.Sprintf("%08X", archiveDirs)
		})
		if slices.Sort(listed); len(slices.Compact(slices.Clone(listed))) != len(listed) {
			t.Errorf("directories were listed twice: %s", listed)
		}
		harness.AwaitAnswer(t, l.db, "app", "SELECT n FROM kept", "7")
		l.scan(t, "0")
		l.showStatus(t).Want(t, 0)
	})
}

// TestLargeArchiveInS3 shows that a replica has an index, with which it can stand in for the leader.
func TestLargeArchiveInS3(t *testing.T) {
	t.Parallel()
	programs := harness.BuildGateway(t)
	c := harness.StartLab(t, lab.Config{Name: "large-archive-s3", Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "bare-minimum")))
	bucket := c.Host("vote1")
	c.ServeBucket(t, bucket, programs)
	harness.WriteFile(t, filepath.Join(c.Dir, "group_vars", "postgres.yml"), `pgbackrest:
  cipher_pass: a password of many characters
  schedule: {full: '', diff: ''}
  s3: {bucket: backups, region: here, style: path, key: operator, key_secret: not a secret,
    ca_certificate: !file ../s3.crt, endpoint: "`+bucket.Container()+`:9000"}
`)
	c.Site(t).Want(t, 0)
	l, replica := archiveLab{Cluster: c, store: c.Leader(t)}, "db1"
	if l.store == c.Host(replica) {
		replica = "db2"
	}
	path := strings.TrimSpace(harness.Exec(t, bucket, "find", "/srv/s3", "-name", "17-1"))
	harness.Exec(t, bucket, "perl", "-e", archiveFiller, path, "40")
	l.countListings(t)
	harness.Exec(t, c.Host(replica), "systemctl", "start", "pgrun-missing-wal")
	l.wantListings(t, 4, 8, func() { l.showStatus(t, "--limit", replica) })
	l.scan(t, "0")
	const lost = "000000010000000900000080"
	harness.Exec(t, bucket, "find", path, "-name", lost+"-*", "-delete")
	harness.Run(t, "restore.yml", "-i", c.Inventory(), "-e", "latest=true", "--check").
		Want(t, harness.ExitRefused).WantMentions(t, lost)
	l.scan(t, "1")
	l.wantListings(t, 1, 8, func() { l.showStatus(t).WantMentions(t, lost) })
}

func (l archiveLab) archiveSegment(t *testing.T) {
	harness.SQL(t, l.db, "SELECT pg_logical_emit_message(true, 'lab', 'x')")
	l.AwaitArchived(t, harness.SwitchWAL(t, l.db))
}

// skipWAL fills the archive, and has the leader continue after that WAL. After pg_resetwal, a server must run once as a
// primary before Patroni can start it.
func (l archiveLab) skipWAL(t *testing.T) {
	l.archiveSegment(t)
	harness.Exec(t, l.db, "systemctl", "stop", "patroni")
	harness.Exec(t, l.store, "runuser", "-u", "postgres", "--", "perl", "-e", archiveFiller, archivePath,
		strconv.Itoa(archiveDirs))
	harness.Exec(t, l.db, "runuser", "-u", "postgres", "--", "sh", "-ec", fmt.Sprintf(`cd /usr/lib/postgresql/17/bin
export PGDATA=/var/lib/postgresql/17/orders
./pg_resetwal -l 00000001%08X00000000 $PGDATA; ./pg_ctl restart -l /tmp/log; ./pg_ctl stop`, archiveDirs))
	harness.Exec(t, l.db, "systemctl", "start", "patroni")
	harness.AwaitAnswer(t, l.db, "app", "SELECT pg_is_in_recovery()", "f")
	l.archiveSegment(t)
	// `pgbackrest info` reads the names of all directories, so there are those of 14 days, on the former timeline.
	harness.Exec(t, l.store, "runuser", "-u", "postgres", "--", "perl", "-e",
		fmt.Sprintf(`mkdir sprintf "%s/00000001%%08X", $_ for %d .. 14850`, archivePath, archiveDirs))
}

// countListings has each host note its calls of repo-ls. The timer's scan would add to them.
func (l archiveLab) countListings(t *testing.T) {
	for _, h := range l.Hosts {
		harness.Exec(t, h, "sh", "-ec", `install -m 666 /dev/null /run/listed
cat >/usr/local/bin/pgbackrest <<'END'
#!/bin/sh
[ "$1" != repo-ls ] || echo "$*" >>/run/listed
exec /usr/bin/pgbackrest "$@"
END
chmod 755 /usr/local/bin/pgbackrest
mkdir /run/systemd/system/pgrun-missing-wal.timer.d
printf '[Timer]\nOnCalendar=\nOnActiveSec=1d\n' >/run/systemd/system/pgrun-missing-wal.timer.d/lab.conf
systemctl daemon-reload`)
	}
}

// wantListings returns the directories of WAL that all hosts list during some work.
func (l archiveLab) wantListings(t *testing.T, least, most int, work func()) (dirs []string) {
	t.Helper()
	for _, h := range l.Hosts {
		harness.Exec(t, h, "truncate", "--size=0", "/run/listed")
	}
	began := time.Now()
	work()
	took := time.Since(began)
	for _, h := range l.Hosts {
		dirs = append(dirs, regexp.MustCompile(`[0-9A-F]{16}`).FindAllString(harness.Exec(t, h, "cat", "/run/listed"), -1)...)
	}
	if t.Logf("%d directories were listed in %s", len(dirs), took); len(dirs) < least || len(dirs) > most {
		t.Errorf("want %d to %d: %s", least, most, dirs[:min(len(dirs), 300)])
	}
	return dirs
}

func (l archiveLab) showStatus(t *testing.T, args ...string) harness.Result {
	return harness.Run(t, append([]string{"status", "-i", l.Inventory()}, args...)...)
}

func (l archiveLab) timeStatus(t *testing.T) (took, floor time.Duration) {
	var times, floors []time.Duration
	for range harness.MinRuns {
		floors = append(floors, l.TimeSSHLogins(t))
		times = append(times, l.showStatus(t).Want(t, 0).Took)
	}
	return harness.Median(times), harness.Median(floors)
}

func (l archiveLab) scan(t *testing.T, missing string) {
	t.Helper()
	got := harness.Exec(t, l.store, "sh", "-c", `systemctl start pgrun-missing-wal || journalctl -n 20 -u pgrun-missing-wal
sed -n 's/^pgrun_backup_wal_missing_segments.* //p' /etc/pgbackrest/pgrun_missing.prom`)
	if strings.TrimSpace(got) != missing {
		t.Errorf("want %s missing segments: %s", missing, got)
	}
}

func (l archiveLab) checkScans(t *testing.T) {
	l.wantListings(t, archiveDirs, archiveDirs+2, func() {
		peak := harness.Exec(t, l.store, "sh", "-ec", `echo damaged >/etc/pgbackrest/wal-index-1
/etc/pgbackrest/tell-missing &
while now=$(grep -s VmHWM /proc/$!/status); do set -- $now; sleep 0.3; done; wait $!; echo $2`)
		kB, err := strconv.Atoi(strings.TrimSpace(peak))
		harness.Must(t, err)
		if t.Logf("the scan takes %d kB", kB); kB > 100e3 {
			t.Error("that is more than 100 MB")
		}
	})
	l.wantListings(t, 64, max(64, archiveDirs/22)+3, func() { l.scan(t, "0") })
}

// loseSegment takes a segment from a directory that the scan remembers, and puts it back.
func (l archiveLab) loseSegment(t *testing.T) {
	const lost = "000000010000002000000080"
	dir := archivePath + "/" + lost[:16]
	// The marker keeps the scan from starting a backup.
	harness.Exec(t, l.store, "sh", "-ec", "touch /etc/pgbackrest/pgrun_missing.backup; mv "+dir+"/"+lost+"-* /var/lib")
	l.wantListings(t, 1, 4, func() { l.showStatus(t).WantMentions(t, lost) })
	l.scan(t, "1")
	harness.Exec(t, l.store, "sh", "-ec", "mv /var/lib/"+lost+"-* "+dir)
	l.showStatus(t).Want(t, 0)
	l.scan(t, "0")
}
