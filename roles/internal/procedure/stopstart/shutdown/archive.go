package shutdown

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// listUnarchived returns the WAL files that wait for the archiver, oldest first.
func listUnarchived(ctx context.Context, h modules.Host, data string) ([]string, error) {
	// As postgres, who may have made pg_wal a link.
	result, err := h.Exec(ctx, modules.Command{User: pgusers.Superuser, Argv: []string{
		"find", data + "/pg_wal/archive_status", "-name", "*.ready", "-printf", `%f\n`,
	}})
	if err != nil {
		return nil, err
	}
	return slices.Sorted(strings.FieldsSeq(strings.ReplaceAll(string(result.Stdout), ".ready", ""))), nil
}

// testArchive has the primary archive a segment while it still serves, so that a broken archive costs no downtime. It
// returns the risk if that fails.
//
// Gauge: the checkpoint, and then the files that are archived.
func testArchive(ctx context.Context, t *runner.Target, i postgres.Installation) (*advice.Problem, error) {
	apply := func(ctx context.Context, h modules.Host) error {
		// The checkpoint gives an idle server something to archive, and shortens the shutdown.
		checkpoint, err := patronikit.Checkpoint(i.Server()).Check(ctx, h)
		if err != nil {
			return err
		}
		if err := checkpoint.Apply(ctx, h); err != nil {
			return err
		}
		script := i.Server().Script(ctx, h, "postgres", "SELECT pg_catalog.pg_switch_wal();", nil).Command()
		if _, err := h.Exec(ctx, script); err != nil {
			return err
		}
		return awaitQueue(ctx, h, t, i)
	}
	var failure error
	if err := t.Ensure(ctx, tolerate(modules.Always("test the archive", modules.Change{
		Label:   modules.VerbWait.Of("for a WAL segment to reach the archive"),
		Summary: "a WAL segment", Waits: true, Deadline: gauge.Deadline, Apply: apply,
	}), &failure)); err != nil {
		return nil, err
	}
	if failure == nil {
		return nil, nil
	}
	return runner.Refusing("the WAL of %s does not reach the archive: %w", t.Host.Name, failure).
		Next("repair the archive, and run this again"), nil
}

// awaitQueue waits until the WAL that is queued now has been archived.
//
// Gauge: the files that are archived.
func awaitQueue(ctx context.Context, h modules.Host, t *runner.Target, i postgres.Installation) error {
	queued, err := listUnarchived(ctx, h, i.Data)
	if len(queued) == 0 {
		return err
	}
	const query, attempts = "SELECT failed_count FROM pg_catalog.pg_stat_archiver;", 3
	var before, failures int
	if err := i.Server().Query(ctx, h, "postgres", query, nil, &before); err != nil {
		return err
	}
	oldest := queued[0]
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		left, err := listUnarchived(ctx, h, i.Data)
		if len(left) == 0 || !slices.Contains(queued, left[0]) {
			return "", err
		}
		reportArchived(ctx, slices.Index(queued, left[0]), len(queued))
		err = i.Server().Query(ctx, r, "postgres", query, nil, &failures)
		if left[0] != oldest { // a long wait outlasts failures that pass
			oldest, before = left[0], max(before, failures)
		}
		if failures >= before+attempts {
			return "", modules.Hopeless(fmt.Errorf("archive_command fails for %s", left[0]))
		}
		return left[0] + " is not archived yet", err
	}
	return modules.Wait(ctx, h, modules.Until{Name: "the archiver", For: "the archiver", Met: met, Deadline: t.Patience,
		Every:  time.Second,
		Failed: patronikit.For(t).On(i).ReportServer().AsFailed()})
}

func reportArchived(ctx context.Context, done, total int) {
	gauge.Report(ctx, gauge.Reading{What: "WAL to archive", Unit: "files", Done: int64(done), Total: int64(total)})
}

// verifyShutdown checks that the primary has shut down cleanly, and archives what its archiver has given up on.
//
// Gauge: the files that are archived.
func verifyShutdown(ctx context.Context, t *runner.Target, i postgres.Installation) error {
	var control controldata.Control
	var failure error
	apply := func(ctx context.Context, h modules.Host) (err error) {
		if control, err = controldata.Read(ctx, h, i.Bin, i.Data); err != nil {
			return err
		}
		if t.Host.Archive() == nil {
			return nil
		}
		return archiveRest(ctx, h, i, t.Host.Archive())
	}
	if err := t.Ensure(ctx, tolerate(modules.Always("check the shutdown",
		modules.Change{Summary: "tested", Waits: true, Deadline: gauge.Deadline, Apply: apply,
			Label: modules.VerbWait.Of("for the check of the shutdown and the last WAL")}), &failure)); err != nil {
		return err
	}
	const restart = "run `pgrun start.yml`"
	const retry = "then repair what it reports, and stop the cluster again"
	var risks override.Risks
	isClean := control.State == controldata.ShutDown
	if !isClean && control.State != "" {
		risks.Add(t.Observer, override.Force(), runner.Refusing("PostgreSQL on %s did not shut down cleanly",
			t.Host.Name).Because("its data is in the state %q. Until the next start, only this host may have the last "+
			"commits, and that start empties unlogged tables", control.State).Next(restart).Next(retry))
	}
	if failure != nil {
		risks.Add(t.Observer, override.Force(), runner.Refusing("%s has stopped, but its last WAL may not be archived: %w",
			t.Host.Name, failure).Because(lossUntilStart).Next(restart).Next(retry))
	}
	if isClean && failure == nil {
		outcome := fmt.Sprintf("the leader shut down at %s on timeline %d", control.Checkpoint, control.Timeline)
		if t.Host.Archive() != nil {
			outcome += ", and all WAL before that is archived"
		}
		t.Report(outcome, 0)
	}
	return risks.Settle(t)
}

const lossUntilStart = "the backups lack the last commits until the cluster starts again"

func archiveRest(ctx context.Context, h modules.Host, i postgres.Installation, to *runner.Archive) error {
	queued, err := listUnarchived(ctx, h, i.Data)
	if err != nil {
		return err
	}
	for done, name := range queued {
		reportArchived(ctx, done, len(queued))
		status := "pg_wal/archive_status/" + name
		for _, argv := range [][]string{
			strings.Fields(strings.ReplaceAll(to.Push, "%p", "pg_wal/"+name)), {"mv", status + ".ready", status + ".done"},
		} {
			command := modules.Command{Argv: argv, User: pgusers.Superuser, Dir: i.Data, Deadline: 2 * time.Minute}
			if _, err := h.Exec(ctx, command); err != nil {
				return err
			}
		}
	}
	return nil
}
