package pgbackrest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

// answerBackups makes a backup unit add a backup in segment 6 to the repository, unless failure is set.
func answerBackups(h *fake.Host, kind string, failure *error) {
	unit := modules.Unit{Name: "pgrun-backup@" + kind + ".service", LoadState: "loaded", ActiveState: "inactive"}
	h.SetUnit(unit)
	h.OnJob(unit.Name, func(string) error {
		if *failure != nil {
			return *failure
		}
		h.Say(strings.NewReplacer("010003F", "020003F", "0000000000000003", "0000000000000006",
			"0/3000028", "0/6000028").Replace(full), "pgbackrest", "info")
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

// answerAsLeader makes db1 the leader, at the beginning of a segment.
func answerAsLeader(h *fake.Host, timeline, segment int) {
	h.Handle("GET", "*", func(r modules.Request) (*modules.Response, error) {
		if !strings.Contains(r.URL, "10.0.0.11") {
			return nil, syscall.ECONNREFUSED
		}
		return &modules.Response{Status: 200, Body: fmt.Appendf(nil,
			`{"role":"primary","state":"running","timeline":%d,"xlog":{"location":%d}}`, timeline, segment<<24)}, nil
	})
}

// A host that returns to the inventory has passed the archive check with the same configuration before.
func TestReturningBackupHostIsMadeRestorable(t *testing.T) {
	for name, x := range map[string]struct {
		timeline, segment       int // of the leader; the archive ends with segment 9 of timeline 1
		hasGap, isSlow          bool
		wantsCheck, wantsBackup bool
	}{
		"up to date":             {timeline: 1, segment: 10},
		"behind by segments":     {timeline: 1, segment: 12, wantsCheck: true, wantsBackup: true},
		"behind by a timeline":   {timeline: 2, segment: 9, wantsCheck: true, wantsBackup: true},
		"with later WAL already": {timeline: 1, segment: 10, hasGap: true, wantsCheck: true, wantsBackup: true},
		"a backlog":              {timeline: 1, segment: 12, isSlow: true, wantsCheck: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _, h := restoreFixture(t, "") // which has Patroni
				c.Given = nil
				h.Say(full, "pgbackrest", "info")
				h.Say("", "pgbackrest", "check")
				answerBackups(h, "incr", new(error))
				archive := c.Action(t, "backup1", "pgbackrest", "archive")
				target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
				if err := archive.Do(t.Context(), target); err != nil {
					t.Fatal(err)
				}
				answerAsLeader(h, x.timeline, x.segment)
				if x.hasGap {
					archiveSegments(h, 3, 4, 6)
				}
				var isChecked bool
				h.Answer(func(modules.Command) (string, error) {
					if isChecked = true; x.isSlow {
						return "", &modules.ExitError{Code: 82}
					}
					archiveSegments(h, 3, 4, 6)
					return "", nil
				}, "pgbackrest", "check")
				target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
				if err := archive.Do(t.Context(), target); err != nil {
					t.Fatal(err)
				}
				if isChecked != x.wantsCheck || (len(steps.Warnings()) > 0) != x.wantsCheck ||
					strings.Contains(strings.Join(steps.Changed(), ","), "incr backup") != x.wantsBackup {
					t.Errorf("checked: %t\n%s", isChecked, steps)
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
		`"name":"stopped","host":"10.0.0.29","port":"8432"`:           "",
		`"name":"old","host":"10.0.0.30","port":"8433","guest":true`:  "--now pgbackrest-orders $(",
		`"name":"of an old release","host":"10.0.0.30","port":"8433"`: "If it was a guest",
	} {
		c, h := newInventory(t, password), newMachine()
		h.Put("/etc/pgbackrest/archive.json", `{"repositories":[{"hosted":true,`+former+`}]}`)
		h.Serve("GET", "tcp://10.0.0.30:8432", 0, "")
		h.Serve("GET", "tcp://10.0.0.30:8433", 0, "")
		h.Say(nothing, "pgbackrest", "info")
		steps, err := c.Apply(t, "db1", "pgbackrest", h, false)
		got := strings.Join(steps.Warnings(), "\n")
		if err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %v, warns %q, want %q", former, err, got, want)
		}
	}
}

func TestNewBackupHostNamesTheLostMoments(t *testing.T) {
	const (
		old    = `{"number":1,"hosted":true,"name":"old","host":"10.0.0.30","port":"8432"}`
		stays  = `,{"number":2,"hosted":true,"name":"backup1","host":"10.0.0.31","port":"8432"}`
		period = "the moments from 2026-12-21T01:00:20Z until the next backup can no longer be restored"
		since  = "the moments from 2026-12-21T02:00:00Z until the next backup can no longer be restored"
		copies = "ssh 10.0.0.30 sudo tar -C /var/lib -c pgbackrest | ssh 10.0.0.31 sudo tar -C /var/lib -x"
	)
	const fifth, ninth = "000000010000000000000005", "000000010000000000000009"
	inSecond := strings.ReplaceAll(asSecondRepo(full), `"repo-key":1`, `"repo-key":2`)
	for name, x := range map[string]struct {
		former, info               string
		newest, archived           string // the last segment of the copy, and of the leader
		isCheck, isCopied, isLocal bool
		want                       []string
	}{
		"the check":     {former: old, info: full, isCheck: true, want: []string{period, "useradd", copies}},
		"the run":       {former: old, info: full, want: []string{period, "/$d/orders", copies, "backup.yml"}},
		"--local":       {former: old, info: full, isLocal: true, want: []string{period, "Unless you have copied"}},
		"a lost host":   {former: old, info: noAnswer(), want: []string{"the moments before the next backup can no"}},
		"no successor":  {former: old + stays, info: full, want: []string{period, "leave that host in the inventory"}},
		"a copy":        {former: old, info: full, isCopied: true},
		"no backups":    {former: old, info: nothing},
		"all elsewhere": {former: old + stays, info: inSecond},

		"a whole copy": {former: old, info: full, isCopied: true, newest: ninth, archived: ninth},
		"a stale copy": {former: old, info: full, isCopied: true, newest: fifth, want: []string{since, fifth, copies}},
		"the check of a stale copy": {
			former: old, info: full, isCopied: true, newest: fifth, isCheck: true, want: []string{since, "/$d/orders", copies},
		},
		"a copy of a former timeline": {
			former: old, info: strings.Replace(full, `"max":"00000001`, `"max":"00000003`, 1), isCopied: true, newest: ninth,
			want: []string{period, copies},
		},
		"a stale copy of a stopped host": {
			former: old, info: noAnswer(), isCopied: true, newest: fifth, archived: ninth, want: []string{since, copies},
		},
		"a whole copy of a stopped host": {former: old, info: noAnswer(), isCopied: true, newest: ninth, archived: ninth},
	} {
		c, _, h := restoreFixture(t, "") // which has Patroni
		next, ctx := newMachine(), t.Context()
		c.Given = nil
		h.Put("/etc/pgbackrest/archive.json", `{"repositories":[`+x.former+`]}`)
		h.Say(x.info, "pgbackrest", "info")
		if x.isCopied {
			next.Put("/var/lib/pgbackrest/backup/orders/20261221-010003F/backup.manifest", "")
		}
		if x.newest != "" {
			file := "/var/lib/pgbackrest/archive/orders/17-1/" + x.newest[:16] + "/" + x.newest + "-abc.zst"
			next.Put(file, "")
			next.PutBack(file, "", time.Date(2026, 12, 21, 2, 0, 0, 0, time.UTC))
		}
		if x.archived != "" {
			answerAsLeader(h, 1, 10)
			h.Put("/var/lib/postgresql/17/orders/pg_wal/archive_status/"+x.archived+".done", "")
		}
		target, steps := c.Target(t, "db1", "pgbackrest", h, x.isCheck)
		if !x.isLocal {
			target.Controller = consult.Fake(func(_ context.Context, r consult.Request) ([]consult.Answer[queries.Repository],
				error) {
				if r.Name != string(queries.Backups) {
					return nil, nil
				}
				stored, err := roletest.Answer(t, c, "pgbackrest", queries.Backups, c.Observer(t, "backup1", "pgbackrest", next))
				return []consult.Answer[queries.Repository]{{Host: "backup1", Value: stored}}, err
			})
		}
		if err := c.Role(t, "db1", "pgbackrest").Apply(ctx, target); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := strings.Join(steps.Warnings(), "\n")
		if strings.Contains(got, "can no longer be restored") != (x.want != nil) {
			t.Errorf("%s: %s", name, got)
		}
		for _, want := range x.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %s\nwant %s", name, got, want)
			}
		}
	}
}
