package pgbackrest_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	copyFolder = "/var/lib/pgbackrest/copy"
	copyUnit   = "pgrun-copy.service"
)

// copyFixture returns a backup host and a target time one hour ago that its backup can reach.
func copyFixture(t *testing.T) (roletest.Cluster, *fake.Host, string) {
	t.Helper()
	c, _, h := restoreFixture(t, "")
	makeLeader(h, 50*time.Hour)
	moment := time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)
	c.Given = map[string]string{"time": moment}
	h.Say(`{"newest": "2026-12-21T14:04:59.5+00:00"}`, "/usr/lib/postgresql/17/bin/psql")
	return c, h, moment
}

// The report shows the commands to run. A second copy is refused while the first exists, and the first can be deleted.
func TestPointInTimeCopy(t *testing.T) {
	c, h, moment := copyFixture(t)
	c.Hosts = slices.Delete(c.Hosts, 1, 2) // only one host is the leader
	do := func() (*roletest.Steps, error) {
		t.Helper()
		target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
		return steps, c.Action(t, "backup1", "pgbackrest", "copy").Do(t.Context(), target)
	}
	steps, err := do()
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	unit := strings.ReplaceAll(h.Content("/etc/systemd/system/"+copyUnit), moment, "MOMENT")
	value := strings.TrimSuffix(strings.Replace(moment, "T", " ", 1), "Z") + "+00"
	roletest.Golden(t, "copy", strings.ReplaceAll(unit, value, "VALUE"))
	var reported string
	for _, r := range steps.Reports() {
		reported += strings.ReplaceAll(r.Done, moment, "MOMENT") + "\n"
	}
	const want = "a copy of the cluster is running: MOMENT; last transaction: 2026-12-21T14:04:59.5Z\n" +
		"to recover a table: `ssh backup1 sudo -u postgres pg_dump -Fc -h /var/lib/pgbackrest/copy --table-and-children " +
		"TABLE DATABASE | ssh db1 'umask 077; cat >TABLE.dump'`\n" +
		"and, with its owner's password: `ssh -t db1 pg_restore -1 -h /var/run/postgresql -p 5432 -U OWNER -d DATABASE " +
		"TABLE.dump`\nfinally, to stop and delete the copy, run `pgrun restore-copy.yml -e end=true`\n"
	if reported != want {
		t.Errorf("%s\nwant %s", reported, want)
	}

	h.PutDir(copyFolder, modules.Attributes{Owner: "postgres", Group: "postgres", Mode: 0o700})
	if steps, err = do(); err != nil {
		t.Fatal(err)
	}
	if len(steps.Changed()) > 0 || len(steps.Reports()) != 4 {
		t.Errorf("the same command does not show the copy:\n%s", steps)
	}
	c.Given["timeline"] = "2"
	if _, err := do(); !runner.IsRefused(err) || !strings.Contains(err.Error(), "a copy of the cluster ("+moment+
		") has existed since 20") || !strings.Contains(err.Error(), "-e end=true") {
		t.Errorf("a second copy: %v", err)
	}
	c.Given = map[string]string{"end": "true"}
	if steps, err := do(); err != nil || h.Content("/etc/systemd/system/"+copyUnit) != "" ||
		!strings.Contains(h.Log(), "rm -rf --one-file-system -- "+copyFolder) {
		t.Errorf("%v\n%s\n%s", err, steps, h.Log())
	}
	if steps, err := do(); err != nil || len(steps.Changed()) > 0 {
		t.Errorf("ended once more: %v\n%s", err, steps)
	}
}

func TestCopyIsRefused(t *testing.T) {
	for _, x := range []struct {
		given map[string]string
		free  string
		want  string
	}{
		{nil, "100000000000", "no recovery target is given"},
		{map[string]string{"time": "2099-11-21T14:05Z"}, "100000000000", "is in the future"},
		{map[string]string{"set": "20261221-010003F"}, "900000000", "900 MB are free in /var/lib/pgbackrest"},
	} {
		c, h, _ := copyFixture(t)
		c.Given = x.given
		h.Say("Avail\n"+x.free+"\n", "df")
		target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
		if err := c.Action(t, "backup1", "pgbackrest", "copy").Do(t.Context(), target); !runner.IsRefused(err) || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%v: %v, want %s", x.given, err, x.want)
		}
	}
}

// PostgreSQL's message at the end of the archive is hard to understand, so pgrun explains it.
func TestCopyWithUnreachedTarget(t *testing.T) {
	c, h, _ := copyFixture(t)
	c.Given = map[string]string{"xid": "700"}
	h.OnJob(copyUnit, func(string) error {
		h.SetUnit(modules.Unit{Name: copyUnit, ActiveState: "failed"})
		return fake.NothingDone{}
	})
	h.Say("FATAL:  recovery ended before configured recovery target was reached\nLOG:  shut down\n", "journalctl")
	target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
	err := c.Action(t, "backup1", "pgbackrest", "copy").Do(t.Context(), target)
	var hint *advice.Problem
	if !errors.As(err, &hint) || hint.Error() != "the archive ended before xid 700" ||
		!strings.Contains(hint.Advice().String(), "Run this again with another target, or choose an older backup") {
		t.Errorf("%v\n%s", err, steps)
	}
}

// The copy is made even if all members are lost.
func TestCopyWithoutDatabaseHosts(t *testing.T) {
	c, h, _ := copyFixture(t)
	for lost, want := range map[string]int{"db1": 0, "db1 db2": 1} {
		target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
		target.Failed = strings.Fields(lost)
		if err := c.Action(t, "backup1", "pgbackrest", "copy").Do(t.Context(), target); err != nil || len(steps.Warnings()) != want {
			t.Errorf("without %s: %v, %q", lost, err, steps.Warnings())
		}
	}
}

// The copy needs a host, and one is enough.
func TestWhereTheCopyIs(t *testing.T) {
	c, h, _ := copyFixture(t)
	c.Hosts = append(c.Hosts, roletest.Host{Name: "backup2", Address: "10.0.0.32", Groups: []string{"backup"}, Sections: c.Hosts[2].Sections})
	target, steps := c.Target(t, "backup2", "pgbackrest", h, false)
	if err := c.Action(t, "backup2", "pgbackrest", "copy").Do(t.Context(), target); err != nil || len(steps.Changed()) > 0 {
		t.Errorf("the second host: %v\n%s", err, steps)
	}
	c.Hosts = c.Hosts[:2]
	view, problems := c.View(t, "db1", "pgbackrest")
	if c.Action(t, "db1", "pgbackrest", "copyable").Needs(view); !strings.Contains(strings.Join(problems.Lines(), "\n"), "made on a host of the group backup") {
		t.Errorf("no backup host: %q", problems.Lines())
	}
}

// Only the members know about earlier restores. They report which variables the operator must add to get the right
// timeline.
func TestCopyFromBeforeARestore(t *testing.T) {
	c, store, h := restoreFixture(t, "")
	makeLeader(h, 50*time.Hour)
	ago := func(d time.Duration) string { return time.Now().Add(-d).UTC().Format(time.RFC3339) }
	h.Say("00000002.history\n00000003.history\n", "pgbackrest", "repo-ls")
	h.Say("1\t0/9000060\tx\n2\t0/A000060\tx\n", "pgbackrest", "repo-get")
	store.Put("/pgrun/orders/restored", `[{"began":"`+ago(2*time.Hour)+`","to":"`+ago(5*time.Hour)+`","at":"`+ago(2*time.Hour)+`","timeline":3}]`, 0)
	do := func(given map[string]string) error {
		c.Given = given
		target, steps := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", "copyable").Do(t.Context(), target)
		t.Logf("%v: %v\n%s", given, err, steps)
		return err
	}
	moment := ago(3 * time.Hour)
	if err := do(map[string]string{"time": moment}); !runner.IsRefused(err) || !strings.Contains(err.Error(), "with -e timeline=3 -e set=20261221-010003F added") {
		t.Errorf("%v", err)
	}
	for _, given := range []map[string]string{
		{"time": moment, "timeline": "3", "set": "20261221-010003F"}, {"time": ago(time.Hour)}, {"latest": "true"}, {"set": "20261221-010003F", "timeline": "3"}, {"end": "true"},
	} {
		if err := do(given); err != nil {
			t.Errorf("%v: %v", given, err)
		}
	}
}

// A forgotten copy takes up the space for backups.
func TestStatusOfTheCopy(t *testing.T) {
	for _, x := range []struct {
		state string
		age   time.Duration
		fault string
	}{
		{"active", time.Hour, ""},
		{"inactive", time.Hour, "is not running"},
		{"active", 25 * time.Hour, "may no longer be needed"},
	} {
		c, h := newInventory(t, password+"\nschedule: {full: '', diff: '', trial: ''}"), newMachine()
		runServer(h)
		h.SetUnit(modules.Unit{Name: copyUnit, ActiveState: x.state, InvocationID: "1", Started: time.Now().Add(-x.age)})
		h.Say(full, "pgbackrest", "info")
		h.PutDir(copyFolder, modules.Attributes{Owner: "postgres", Group: "postgres", Mode: 0o700})
		h.Put("/etc/systemd/system/"+copyUnit, "Description=Copy of orders: 2026-12-21T14:05:00Z\n")
		s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
		if err != nil || s.Facts[len(s.Facts)-1].Values.Fields["copy"] != "2026-12-21T14:05:00Z" {
			t.Errorf("%s: %v, %v", x.state, s.Facts, err)
		}
		if got := strings.Join(roletest.Faults(s), "\n"); !strings.Contains(got, x.fault) || (got == "") != (x.fault == "") {
			t.Errorf("%s for %s: %q", x.state, x.age, got)
		}
	}
}
