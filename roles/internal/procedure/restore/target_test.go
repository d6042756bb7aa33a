package restore

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func stanzaWithBackups(ends ...time.Time) repo.Stanza {
	var s repo.Stanza
	for i, end := range ends {
		b := repo.Backup{Label: end.UTC().Format("20060102-150405") + "F"}
		b.Timestamp.Stop, b.Database.Repository, b.LSN.Stop = end.Unix(), 1, fmt.Sprintf("%X/A0", i+9) // 9/A0, A/A0
		s.Backups = append(s.Backups, b)
	}
	return s
}

func TestTarget(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2026, 12, n, 1, 0, 0, 0, time.UTC) }
	has := stanzaWithBackups(day(1), day(8))
	for _, x := range []struct {
		given map[string]string
		want  string // options, or part of the error
	}{
		{map[string]string{"time": "2026-12-07T12:00Z"}, "--type=time --set=20261201-010000F --repo=1 --target=2026-12-07 12:00:00+00 --target-action=shutdown"},
		{map[string]string{"time": "2026-12-08T03:00:00.5+01:00"}, "--type=time --set=20261208-010000F --repo=1 --target=2026-12-08 02:00:00.5+00 --target-action=shutdown"},
		{map[string]string{"latest": "true"}, "--type=default --set=20261208-010000F --repo=1"},
		{map[string]string{"lsn": "9/5000060", "set": "20261201-010000F"}, "--type=lsn --set=20261201-010000F --repo=1 --target=9/5000060 --target-action=shutdown"},
		{map[string]string{"lsn": "9/5000060"}, "--type=lsn --set=20261201-010000F --repo=1 --target=9/5000060 --target-action=shutdown"},
		{map[string]string{"lsn": "a/a0"}, "--type=lsn --set=20261208-010000F --repo=1 --target=a/a0 --target-action=shutdown"},
		{map[string]string{"lsn": "9/9F"}, "no backup can be recovered to lsn 9/9F"},
		{map[string]string{"lsn": "9/5000060", "set": "20261208-010000F"}, "name an older backup"},
		{map[string]string{"time": "2026-12-07T12:00Z", "set": "20261208-010000F"}, "name an older backup"},
		{map[string]string{"set": "20261201-010000F"}, "--type=immediate --set=20261201-010000F --repo=1 --target-action=shutdown"},
		{map[string]string{"time": "2026-11-30T12:00Z"}, "the oldest backup ended at 2026-12-01T01:00:00Z"},
		{map[string]string{"time": "2099-11-30T12:00Z"}, "is in the future"},
		{map[string]string{"time": "2099-11-30T12:00Z", "set": "20261208-010000F"}, "is in the future"},
		{map[string]string{"set": "20261202-010000F"}, "there is no backup 20261202-010000F"},
		{map[string]string{"time": "2026-12-07T12:00Z", "xid": "7"}, "time and xid are given"},
		{nil, "no recovery target is given"},
	} {
		got := ""
		target, err := targetOf(x.given)
		if err == nil {
			var from repo.Backup
			if from, err = target.findBackup(has); err == nil {
				got = strings.Join(target.restoreOptions(from, "shutdown"), " ")
			}
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, x.want) || err == nil && got != x.want {
			t.Errorf("%v: %s\nwant %s", x.given, got, x.want)
		}
	}
}

// A different backup means a different restore, which cannot reuse the first one's copy.
func TestTargetNamesItsBackup(t *testing.T) {
	for want, given := range map[string]map[string]string{
		"xid 7":                                  {"xid": "7"},
		"xid 7 (set 20261201-010000F)":           {"xid": "7", "set": "20261201-010000F"},
		"the end of the backup 20261201-010000F": {"set": "20261201-010000F"},
	} {
		if got, err := targetOf(given); err != nil || got.text != want {
			t.Errorf("%v: %q, %v, want %q", given, got.text, err, want)
		}
	}
}

// A backup that was taken while the restore was interrupted is newer than any target.
func TestTargetResumesWithOlderBackup(t *testing.T) {
	has := stanzaWithBackups(time.Date(2026, 11, 20, 8, 0, 0, 0, time.UTC), time.Date(2026, 11, 20, 10, 0, 0, 0, time.UTC))
	for _, given := range []map[string]string{{"xid": "7"}, {"name": "before"}} {
		target, err := targetOf(given)
		if err != nil {
			t.Fatal(err)
		}
		target.began = time.Date(2026, 11, 20, 9, 0, 0, 0, time.UTC)
		if from, err := target.findBackup(has); err != nil || from.Label != "20261120-080000F" {
			t.Errorf("%v: %s, %v", given, from.Label, err)
		}
	}
}

// If the target is before the backup that the restore started from, only an older backup helps.
func TestTargetNotReached(t *testing.T) {
	for _, x := range []struct {
		given map[string]string
		want  string
	}{
		{map[string]string{"xid": "7"}, "-e set="},
		{map[string]string{"name": "before"}, "-e set="},
		{map[string]string{"name": "before", "set": "20261201-010000F"}, "-e set="},
		{map[string]string{"time": "2026-12-07T12:00Z"}, "-e latest=true"},
		{map[string]string{"lsn": "9/5000060"}, "-e latest=true"},
		{map[string]string{"time": "2026-12-07T12:00Z", "timeline": "3"}, "-e latest=true -e timeline=3,"},
	} {
		target, err := targetOf(x.given)
		if err != nil {
			t.Fatal(err)
		}
		h := fake.New()
		h.Say("FATAL:  recovery ended before configured recovery target was reached\n"+
			restorekit.ReplayUnit+".service: Main process exited, code=exited, status=1/FAILURE\n", "journalctl")
		j := &job{Target: &runner.Target{Observer: &runner.Observer{View: &runner.View{}}}, target: target, server: postgres.Server{Bin: "/bin", Data: "/data"}}
		synctest.Test(t, func(t *testing.T) { err = j.newReplay("replayed").Await(t.Context(), h) })
		var hint *advice.Problem
		if !errors.As(err, &hint) || !strings.Contains(hint.Advice().String(), x.want) ||
			!strings.Contains(hint.Advice().String(), "restore-undo.yml") {
			t.Errorf("%v: %v, want %s", x.given, err, x.want)
		}
	}
}

// Every variable rejects values that pgBackRest or PostgreSQL would misinterpret.
func TestVariables(t *testing.T) {
	for _, v := range restorekit.Variables() {
		if v.Valid == nil {
			continue
		}
		if v.Name != "consent" && v.Valid(&runner.View{}, "--force; rm") == nil {
			t.Errorf("%s takes anything", v.Name)
		}
	}
}

// The cluster was restored from 11:00 to 09:00, and from 15:00 to 14:00. Backups end at the listed half hours.
func TestTimeline(t *testing.T) {
	clock := func(hour, minute int) time.Time { return time.Date(2026, 11, 20, hour, minute, 0, 0, time.UTC) }
	past := []restorestate.Past{{To: clock(9, 0), At: clock(11, 0), Timeline: 3},
		{To: clock(14, 0), At: clock(15, 0), Timeline: 5}}
	has := stanzaWithBackups(clock(8, 30), clock(10, 30), clock(13, 30), clock(14, 30))
	for _, x := range []struct{ given, want string }{
		{"time=2026-11-20T08:45Z", "--set=20261120-083000F --repo=1 --target=2026-11-20 08:45:00+00 --target-action"},
		{"time=2026-11-20T09:30Z", "--set=20261120-083000F --repo=1 --target=2026-11-20 09:30:00+00 --target-timeline=3 "},
		{"time=2026-11-20T10:45Z", "--set=20261120-103000F --repo=1 --target=2026-11-20 10:45:00+00 --target-timeline=3 "},
		{"time=2026-11-20T12:00Z", "--set=20261120-083000F --repo=1 --target=2026-11-20 12:00:00+00 --target-action"},
		{"time=2026-11-20T14:45Z", "--set=20261120-143000F --repo=1 --target=2026-11-20 14:45:00+00 --target-timeline=5 "},
		{"time=2026-11-20T15:30Z", "--set=20261120-133000F --repo=1 --target=2026-11-20 15:30:00+00 --target-action"},
		{"latest=true", "--type=default --set=20261120-133000F --repo=1"},
		{"latest=true timeline=3", "--type=default --set=20261120-103000F --repo=1 --target-timeline=3"},
		{"xid=7", "add -e timeline=5"},
		{"xid=7 timeline=5", "--set=20261120-143000F --repo=1 --target=7 --target-timeline=5 "},
		{"xid=7 timeline=latest", "--set=20261120-133000F --repo=1 --target=7 --target-timeline=latest "},
		{"set=20261120-143000F", "--type=immediate --set=20261120-143000F --repo=1 --target-action"},
		{"latest=true set=20261120-143000F", "does not lead to"},
	} {
		given := map[string]string{}
		for _, word := range strings.Fields(x.given) {
			name, value, _ := strings.Cut(word, "=")
			given[name] = value
		}
		target, err := targetOf(given)
		if err == nil {
			target, err = target.withTimeline(past)
		}
		got := ""
		if err == nil {
			from, refused := target.findBackup(has)
			got, err = strings.Join(target.restoreOptions(from, "shutdown"), " "), refused
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, x.want) {
			t.Errorf("%s: %s\nwant %s", x.given, got, x.want)
		}
	}
}
