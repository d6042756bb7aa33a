//go:build integration

package regions

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixture"
	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	commitAdvice = "COMMIT PREPARED '" + fixture.PreparedID + "'"
	// oddNames creates a table and a role whose names are not UTF-8.
	oddNames = "CREATE DATABASE ascii TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C';\n\\connect ascii\n" +
		"\\encoding SQL_ASCII\nCREATE UNLOGGED TABLE \"caf\xe9\" AS SELECT 1; CREATE ROLE \"jos\xe9\";"
)

// TestCensusSurvivesKilledRuns takes the fixture and a prepared transaction through a region switchover and a restore.
// Each is killed after its comparison. Only milan declares a logical slot, which the transaction holds up.
func TestCensusSurvivesKilledRuns(t *testing.T) {
	t.Parallel()
	r := regionlab.Start(t, lab.Config{Name: "regions-census", Ready: true}, "db1 backup1", "db4 backup2")
	harness.WriteFile(t, filepath.Join(r.Dir, "group_vars", "postgres.yml"),
		"postgres: {parameters: {wal_level: logical, max_prepared_transactions: 10}}\n")
	harness.WriteFile(t, filepath.Join(r.Dir, "group_vars", "milan.yml"), "patroni: {slots: {outbox: {database: app}}}\n")
	fixturelab.PrepareHosts(t, r.Databases()...)
	r.Site(t).Want(t, 0)
	fixturelab.Load(t, r.Host("db1"))
	fixturelab.MustRunSQL(t, r.Host("db1"), "postgres", oddNames)
	fixturelab.PrepareTransaction(t, r.Host("db1"))

	t.Run("switchover", func(t *testing.T) { switchOverWithPrepared(t, r) })
	whilePrepared := time.Now()
	t.Run("slot", func(t *testing.T) { followSlotAdvice(t, r) })
	t.Run("restore", func(t *testing.T) { restorePrepared(t, r, whilePrepared) })
}

func killAt(t *testing.T, point string, args []string) {
	t.Helper()
	killer := &harness.Killer{Hit: map[string]bool{}, Only: point}
	if killed, at := killer.Run(t, true, args...); at == "" {
		t.Fatalf("the run exited with %d before %q:\n%s", killed.Code, point, harness.Tail(killed.Output(), 6000))
	}
}

func switchOverWithPrepared(t *testing.T, r *regionlab.Regions) {
	switchover := r.Args("region-switchover.yml", "-e", "to=milan", "-e", "consent=milan")
	harness.Run(t, append(switchover, "--check")...).Want(t, harness.ExitWouldChange).
		WantMentions(t, commitAdvice, "caf\uFFFDE9")
	killAt(t, "the former source follows begins", switchover)
	resumed := harness.Run(t, switchover...)
	t.Log(harness.Tail(resumed.Output(), 6000))
	resumed.Want(t, 2).WantMentions(t, commitAdvice, "differs from the plan: the logical slot outbox is missing")
	if strings.Contains(resumed.Output(), "outbox is missing;") {
		t.Error("the census found more than the slot")
	}
}

func followSlotAdvice(t *testing.T, r *regionlab.Regions) {
	for range 4 { // Patroni keeps beginning and canceling the creation
		r.Run(t, "status").Want(t, 6).WantMentions(t, commitAdvice)
	}
	fixturelab.CommitPrepared(t, r.Host("db4"))
	r.Site(t).Want(t, 0)
	// The slot begins after that commit.
	const drop = "{patroni: {slots: {outbox: {state: absent}}}}"
	r.Run(t, "status").Want(t, 6).WantMentions(t, "slot-gap", drop)
	r.Site(t, "-e", drop).Want(t, 0)
	r.Site(t).Want(t, 0)
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if status := r.Run(t, "status"); status.Code != 0 {
			return errors.New(status.Output())
		}
		return nil
	})
}

func restorePrepared(t *testing.T, r *regionlab.Regions, target time.Time) {
	primary := r.Host("db4")
	harness.SQL(t, primary, "ALTER ROLE ALL SET lock_timeout = '12min'; ALTER ROLE analyst PASSWORD 'another'")
	const readVerifier = "SELECT rolpassword FROM pg_authid WHERE rolname = 'analyst'"
	present := harness.SQL(t, primary, readVerifier)
	r.Sides["milan"].AwaitArchived(t, harness.SwitchWAL(t, primary))
	restore := r.Args("restore.yml", "-l", "milan", "-e", "consent=milan", "-e", harness.TimeTarget(target))
	killAt(t, "resume archiving begins", restore)
	resumed := harness.Run(t, restore...)
	t.Log(harness.Tail(resumed.Output(), 6000))
	resumed.Want(t, 0).WantMentions(t, commitAdvice, "pg_db_role_setting for all roles differs")
	if harness.SQL(t, primary, readVerifier) != present {
		t.Error("analyst has the password of the target again")
	}
	for _, unwanted := range []string{"could not verify", "is missing", "cannot be read", "SCRAM-SHA-256$"} {
		if strings.Contains(resumed.Output(), unwanted) {
			t.Errorf("the output has %q", unwanted)
		}
	}
	fixturelab.CommitPrepared(t, primary)
	harness.AwaitAnswer(t, primary, "app", "SELECT count(*) FROM live.payments", "1")
	if left := harness.Exec(t, primary, "ls", "/var/lib/pgrun"); strings.Contains(left, "census") {
		t.Errorf("left over: %s", left)
	}
}
