package pgbackrest_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

// A backup is too old once a later one should have been taken.
func TestOldBackups(t *testing.T) {
	const daily, weekly = 24 * time.Hour, 7 * 24 * time.Hour
	for _, x := range []struct {
		schedule string
		every    time.Duration
		age      time.Duration
		late     bool
	}{
		{"{}", daily, 25 * time.Hour, false},
		{"{}", daily, 27 * time.Hour, true},
		{"{diff: ''}", weekly, 27 * time.Hour, false},
		{"{diff: ''}", weekly, 171 * time.Hour, true},
		{"{full: '', diff: ''}", weekly, 1000 * time.Hour, false}, // taken by hand
	} {
		c, h := newInventory(t, password+"\nschedule: "+x.schedule), newMachine()
		h.SetUnit(modules.Unit{Name: "pgbackrest.service", LoadState: "loaded", ActiveState: "active", UnitFileState: "enabled"})
		first := time.Date(2024, 1, 1, 1, 0, 0, 0, time.UTC)
		h.Say(fmt.Sprintf("Normalized form: x\n    Next elapse: %s\n       Iter. #2: %s\n", first.Format("Mon 2006-01-02 15:04:05 MST"), first.Add(x.every).Format("Mon 2006-01-02 15:04:05 MST")), "systemd-analyze", "calendar")
		h.Say(strings.ReplaceAll(full, "1797814820", strconv.FormatInt(time.Now().Add(-x.age).Unix(), 10)), "pgbackrest", "info")
		target, _ := c.Target(t, "backup1", "pgbackrest", h, true)
		role := c.Action(t, "backup1", "pgbackrest", "status")
		if _, err := role.Show(t.Context(), target.Observer); err != nil && !strings.Contains(err.Error(), "the newest backup in") || (err != nil) != x.late {
			t.Errorf("%s, after %s: %v", x.schedule, x.age, err)
		}
	}
}

// The newest backup is of use only if it can be restored.
func TestStatusOfRestoreTest(t *testing.T) {
	for _, x := range []struct{ report, state, fact, fault string }{
		{"", "inactive", "{last trial none}", ""},
		{`{"label":"20261221-010003F","ended":1797814820}`, "inactive", "{last trial 2026-12-21 01:00Z}", ""},
		{`{"label":"20261221-010003F","ended":1797814820}`, "failed", "{last trial 2026-12-21 01:00Z}",
			"the last restore test failed: The backup may be unusable. The unit pgrun-backup-trial logged: ERROR: no WAL: "},
	} {
		c, h := newInventory(t, password+"\nschedule: {full: '', diff: ''}"), newMachine()
		runServer(h)
		h.SetUnit(modules.Unit{Name: "pgrun-backup-trial.service", ActiveState: x.state})
		h.Say(full, "pgbackrest", "info")
		h.SetUnit(modules.Unit{Name: "pgrun-backup-trial.timer", ActiveState: "active"})
		h.Say("ERROR: no WAL\n", "journalctl")
		if x.report != "" {
			h.Put("/var/lib/pgbackrest/trial.json", x.report)
		}
		s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
		got, fault := fmt.Sprint(roletest.Facts(s)), strings.Join(roletest.Faults(s), "")
		if err != nil || !strings.Contains(got, x.fact) || !strings.HasPrefix(fault, x.fault) ||
			x.fault == "" && fault != "" {
			t.Errorf("%s, %s: %s, %s, %v", x.report, x.state, got, fault, err)
		}
	}
}

func TestStatusNamesTheIndexesThatTheRestoreTestRejected(t *testing.T) {
	for started, want := range map[time.Duration]string{
		-time.Hour: "run `REINDEX INDEX CONCURRENTLY public.codes` in the database app; then run `pgrun backup-verify.yml`",
		time.Hour:  "The backup may be unusable", // a later restore test has failed before its pg_amcheck
	} {
		c, h := newInventory(t, password+"\nschedule: {full: '', diff: ''}"), newMachine()
		runServer(h)
		h.SetUnit(modules.Unit{Name: "pgrun-backup-trial.service", ActiveState: "failed", Started: h.Now().Add(started)})
		h.Say(full, "pgbackrest", "info")
		h.Put("/var/lib/pgbackrest/trial.json.indexes",
			`[{"database": "app", "command": "REINDEX INDEX CONCURRENTLY public.codes"}]`)
		s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
		if err != nil || !strings.Contains(fmt.Sprint(roletest.Faults(s)), want) {
			t.Errorf("%s, %v, want %s", roletest.Faults(s), err, want)
		}
	}
}

// Where no other host connects to pgBackRest, it has no service that could be down.
func TestStatusWithoutService(t *testing.T) {
	c, h := newInventory(t, s3("bucket: orders, endpoint: s3.example.com, region: eu, key: k, key_secret: s")+
		"\nschedule: {full: '', diff: ''}"), newMachine()
	c.Hosts = c.Hosts[:1]
	h.Install(fake.Package{Name: "pgbackrest", Version: "2.55.1-1"})
	h.Say(full, "pgbackrest", "info")
	s, err := c.Action(t, "db1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "db1", "pgbackrest", h))
	const want = "[{last backup 2026-12-21 01:00Z, full} {restorable since 2026-12-21 01:00Z} {size 32 MB} {version 2.55.1}] [] <nil>"
	if got := fmt.Sprint(roletest.Facts(s), roletest.Faults(s), err); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

// A host with another version could not archive.
func TestStatusComparesVersions(t *testing.T) {
	if !newInventory(t, password).Action(t, "db1", "pgbackrest", "status").SameVersion {
		t.Error("different versions would only be a column")
	}
}

// A failed backup is a fault until a later one has succeeded, of whichever kind.
func TestStatusOfAFailedBackup(t *testing.T) {
	for began, want := range map[int64]bool{1797814820 + 60: true, 1797814820 - 60: false} {
		c, h := newInventory(t, password+"\nschedule: {full: '', diff: ''}"), newMachine()
		runServer(h)
		h.SetUnit(modules.Unit{Name: "pgrun-backup@diff.service", ActiveState: "failed", Started: time.Unix(began, 0)})
		h.Say(full, "pgbackrest", "info")
		s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
		if err != nil || strings.Contains(fmt.Sprint(roletest.Faults(s)), "the diff backup started at") != want {
			t.Errorf("begun at %d: %q, %v", began, roletest.Faults(s), err)
		}
	}
}

// A repository whose disk is not mounted is not a new one.
func TestStatusOfARepositoryThatIsGone(t *testing.T) {
	c, h := newInventory(t, password+"\nschedule: {full: '', diff: ''}"), newMachine()
	h.SetUnit(modules.Unit{Name: "pgbackrest.service", ActiveState: "active", UnitFileState: "enabled"})
	h.Put("/etc/pgbackrest/repository-backup1", "/var/lib/pgbackrest\n")
	h.Say(`[{"repo": [{"key": 1, "status": {"code": 1}}]}]`, "pgbackrest", "info")
	_, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
	if !strings.Contains(fmt.Sprint(err), "check that its disk is mounted") {
		t.Error(err)
	}
}

// A slow repository is queried only once per status. The next status queries it again.
func TestStatusQueriesOnce(t *testing.T) {
	for text, repositories := range map[string]int32{"repo1-path=/a\n": 1, "repo1-path=/a\nrepo2-type=s3\n": 2} {
		c, h := newInventory(t, password+"\nschedule: {full: '', diff: ''}"), newMachine()
		runServer(h)
		h.SetUnit(modules.Unit{Name: "pgrun-backup@diff.service", ActiveState: "failed"})
		h.Put(configuration, text)
		var asked atomic.Int32
		h.Answer(func(modules.Command) (string, error) {
			asked.Add(1)
			return full, nil
		}, "pgbackrest", "info")
		status, o := c.Action(t, "backup1", "pgbackrest", "status"), c.Observer(t, "backup1", "pgbackrest", h)
		for range 2 {
			if _, err := status.Show(t.Context(), o); err != nil {
				t.Fatal(err)
			}
			if got := asked.Swap(0); got != repositories {
				t.Errorf("%d repositories were asked %d times", repositories, got)
			}
		}
	}
}

// Without a monitor host, the status reports dropped WAL until there is a later backup.
func TestStatusOfDroppedWAL(t *testing.T) {
	const before, after = "1797814819", "1797814821" // the end of the backup
	for _, x := range []struct {
		name, noted, info string
		monitored, told   bool
	}{
		{"not looked yet", "", full, false, false},
		{"never", "0", full, false, false},
		{"since the backup", after, full, false, true},
		{"before the backup", before, full, false, false},
		{"an alert says it", after, full, true, false},
	} {
		c, h := newInventory(t, password), newMachine()
		if x.monitored {
			c.Hosts = append(c.Hosts, roletest.Host{Name: "mon1", Address: "10.0.0.41", Groups: []string{"monitor"}})
		}
		runServer(h)
		h.Say(x.info, "pgbackrest", "info")
		if x.noted != "" {
			h.Put("/etc/pgbackrest/dropped", "# HELP\n# TYPE\npgrun_wal_dropped_timestamp_seconds "+x.noted+"\n")
		}
		s, err := c.Action(t, "db1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "db1", "pgbackrest", h))
		reported := strings.Contains(strings.Join(roletest.Causes(s), "\n"), "no later backup in the repository on backup1")
		if err != nil || reported != x.told {
			t.Errorf("%s: %v, %s, want it told: %t", x.name, err, roletest.Faults(s), x.told)
		}
	}
}

// An unreachable repository may have a later backup. It is reported only once, since a host that takes backups reports
// it anyway.
func TestStatusOfDroppedWALWithoutAnswer(t *testing.T) {
	const unseen = "unknown whether the repository on backup1 has a later backup (the repository cannot " +
		"be read: timeout"
	for section, want := range map[string]string{password: unseen, password + storage: ""} {
		c, h := newInventory(t, section), newMachine()
		runServer(h)
		h.Say(noAnswer(), "pgbackrest", "info")
		h.Put("/etc/pgbackrest/dropped", "# HELP\n# TYPE\npgrun_wal_dropped_timestamp_seconds 1797814821\n")
		s, err := c.Action(t, "db1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "db1", "pgbackrest", h))
		reported := strings.Join(append(roletest.Causes(s), roletest.Faults(s)...), "\n")
		if strings.Contains(reported, "WAL was dropped") == (want == "") || !strings.Contains(reported, want) ||
			strings.Contains(reported, "no later backup") ||
			(err != nil) != (want == "") {
			t.Errorf("%s: %q, %v", section, reported, err)
		}
	}
}

// The status used to report healthy with the timers stopped and the only backup deleted.
func TestStatusOfNeglectedBackups(t *testing.T) {
	for _, x := range []struct{ timer, folders, reference, want string }{
		{"active", "20261221-010003F\nbackup.info\n", "null", "[]"},
		{"inactive", "20261221-010003F\n", "null", "[pgrun-backup-trial.timer is stopped"},
		{"active", "backup.info\n", "null", "[the files of the backup 20261221-010003F are gone"},
		{"active", "20261221-010003F\n", `["20261214-010003F"]`, "[the files of the backup 20261214-010003F are gone"},
	} {
		c, h := newInventory(t, password+"\nschedule: {full: '', diff: ''}"), newMachine()
		runServer(h)
		h.SetUnit(modules.Unit{Name: "pgrun-backup-trial.timer", ActiveState: x.timer})
		h.Say(strings.Replace(full, `"label":`, `"reference":`+x.reference+`,"label":`, 1), "pgbackrest", "info")
		h.Say(x.folders, listsBackups()...)
		s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
		if err != nil || !strings.HasPrefix(fmt.Sprint(roletest.Faults(s)), x.want) {
			t.Errorf("%q, %v; want %s", roletest.Faults(s), err, x.want)
		}
	}
}

func listsBackups() []string {
	return []string{"pgbackrest", "repo-ls", "--stanza=orders", "--repo=1", "--io-timeout=3", "backup/orders"}
}

// archiveSegments gives the repository the segments of the first timeline with these numbers, archived a minute apart.
func archiveSegments(h *fake.Host, numbers ...int) {
	var files []string
	for _, n := range numbers {
		files = append(files, fmt.Sprintf(`"00000001%016X-abc.zst":{"time":%d}`, n, 1797814820+60*(n-3)))
	}
	h.Say("{"+strings.Join(files, ",")+"}", listsSegments("0000000100000000")...)
}

func listsSegments(dir string) []string {
	return append(listsBackups()[:5], "--output=json", "archive/orders/17-1/"+dir)
}

// runServer gives a host a running pgBackRest that has read its configuration.
func runServer(h *fake.Host) {
	h.Put("/etc/pgbackrest/pgbackrest.conf", "# Written by pgrun.\n")
	h.SetUnit(modules.Unit{
		Name: "pgbackrest.service", ActiveState: "active", UnitFileState: "enabled", Started: time.Now().Add(time.Hour),
	})
}

func TestStatusNotesAnOldRestoreTest(t *testing.T) {
	for days, isNoted := range map[int]bool{14: false, 16: true} {
		c, h := newInventory(t, password+"\nschedule: {full: '', diff: ''}"), newMachine()
		runServer(h)
		h.Say(full, "pgbackrest", "info")
		h.Put("/var/lib/pgbackrest/trial.json", fmt.Sprintf(`{"ended":%d}`, time.Now().AddDate(0, 0, -days).Unix()))
		s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
		if strings.Contains(fmt.Sprint(s.Notes), "none has passed") != isNoted {
			t.Errorf("after %d days: %v, %v", days, s.Notes, err)
		}
	}
}
