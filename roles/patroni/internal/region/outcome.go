package region

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/runner"
)

// A promotion cannot be rolled back, and no other server accepts writes. So a census that differs after the promotion
// does not keep clients out. It fails the last play, when routing and backups work again.

// censusTimeout limits a census that clients wait for.
const censusTimeout = 30 * time.Second

// promotionOutcome is what the promoted member keeps for the last play.
type promotionOutcome struct {
	before     census.Census // empty if an earlier run began the promotion
	slots      []census.Slot // the logical slots that Patroni was told to create
	isCompared bool
	failure    error
}

func (j *job) takeCensusInOutage(ctx context.Context, r modules.Reader) (*census.Census, error) {
	ctx, cancel := context.WithTimeout(ctx, censusTimeout)
	defer cancel()
	return j.takeCensus(ctx, r)
}

// recordFinalState takes a snapshot of the standby leader's catalogs. Call it after the source's last WAL has been
// replayed, so that the snapshot includes all changes by clients.
func (j *job) recordFinalState(ctx context.Context, r modules.Reader) error {
	before, err := j.takeCensusInOutage(ctx, r)
	if err != nil {
		return err
	}
	j.region.Run.outcome.before = *before
	return nil
}

// compareOutcome checks that the new primary has the objects that it had as a standby, and its logical slots.
func (j *job) compareOutcome(ctx context.Context) error {
	after, err := j.takeCensusInOutage(ctx, j)
	if err != nil {
		return fmt.Errorf("the result could not be checked: %w", err)
	}
	expected := j.region.Run.outcome.before
	expected.Slots = j.region.Run.outcome.slots
	return census.Plan{}.Verify(&expected, after)
}

// reportOutcome reports the result of comparing the new primary's catalogs before and after the promotion. It returns
// an error if that comparison failed.
func (g Region) reportOutcome(_ context.Context, t *runner.Target) error {
	outcome := g.Run.outcome
	if outcome.failure != nil {
		return modules.Hint(fmt.Errorf("%s is promoted and accepts writes, but %w", t.Cluster, outcome.failure),
			"do not repeat the promotion: see PostgreSQL's log on %s, and repair any unintended differences. "+
				"The client of a missing slot must copy its tables again", t.Host.Name)
	}
	if outcome.isCompared {
		t.Report("the census after the promotion found no unannounced change", 0)
	}
	return nil
}
