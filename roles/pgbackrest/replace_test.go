package pgbackrest_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// answerBackups makes a backup unit add a backup in segment 6 to the repository, unless failure is set.
func answerBackups(h *fake.Host, kind string, failure *error) {
	unit := modules.Unit{Name: "pgrun-backup@" + kind + ".service", LoadState: "loaded", ActiveState: "inactive"}
	h.SetUnit(unit)
	h.OnJob(unit.Name, func(string) error {
		if *failure != nil {
			return *failure
		}
		h.Say(strings.NewReplacer("010003F", "020003F", "0000000000000003", "0000000000000006").Replace(full),
			"pgbackrest", "info")
		h.Say("20261221-020003F\n", listsBackups()...)
		return fake.NothingDone{} // the unit has ended already
	})
}

func TestCopiedRepositoryIsMadeRestorable(t *testing.T) {
	for name, x := range map[string]struct {
		segments     []int
		labels, kind string
	}{
		"complete":            {[]int{3, 4, 5, 6}, "20261221-010003F", ""},
		"WAL after the copy":  {[]int{3, 4, 6}, "20261221-010003F", "incr"},
		"without its backups": {[]int{3, 4, 5, 6}, "", "full"},
		"without its WAL":     {[]int{6}, "20261221-010003F", "full"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, h := newInventory(t, password), newMachine()
				h.Say(full, "pgbackrest", "info")
				h.Say("", "pgbackrest", "check")
				h.Say(x.labels, listsBackups()...)
				archiveSegments(h, x.segments...)
				failure := errors.New("interrupted")
				answerBackups(h, x.kind, &failure)
				run := func() (string, error) {
					target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
					err := c.Action(t, "backup1", "pgbackrest", "archive").Do(t.Context(), target)
					return strings.Join(steps.Changed(), ", "), err
				}
				if changed, err := run(); (err != nil) != (x.kind != "") {
					t.Fatalf("the first run: %v; changed %s", err, changed)
				}
				failure = nil
				if changed, err := run(); err != nil || changed != strings.TrimPrefix(x.kind+" backup", " backup") {
					t.Errorf("the run after it: %v; changed %q, want a backup of the type %q", err, changed, x.kind)
				}
				h.ClearLog()
				if changed, err := run(); err != nil || changed != "" || strings.Contains(h.Log(), "repo-ls") {
					t.Errorf("the last run: %v; changed %s\n%s", err, changed, h.Log())
				}
			})
		})
	}
}

func TestFormerBackupHostIsNamed(t *testing.T) {
	for former, want := range map[string]string{
		`"name":"backup1","host":"10.0.0.31","port":"8432"`:           "",
		`"name":"renamed","host":"10.0.0.31","port":"8432"`:           "",
		`"name":"backup1","host":"10.0.0.31","port":"9000"`:           "",
		`"name":"db2","host":"10.0.0.12","port":"8432"`:               "",
		`"name":"backup1","host":"10.0.0.30","port":"8432"`:           "missing-wal).timer')` on 10.0.0.30",
		`"name":"old","host":"10.0.0.30","port":"8433","guest":true`:  "--now pgbackrest-orders $(",
		`"name":"of an old release","host":"10.0.0.30","port":"8433"`: "If it was a guest",
	} {
		c, h := newInventory(t, password), newMachine()
		h.Put("/etc/pgbackrest/archive.json", `{"repositories":[{"hosted":true,`+former+`}]}`)
		steps, err := c.Apply(t, "db1", "pgbackrest", h, false)
		got := strings.Join(steps.Warnings(), "\n")
		if err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %v, warns %q, want %q", former, err, got, want)
		}
	}
}
