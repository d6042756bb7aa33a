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

// promotionResult names the census.Result that the promoted member stores for the last play.
const promotionResult = "promotion"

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

// compareOutcome compares the new primary with the standby that it was, and stores the result. A run that resumes the
// promotion keeps the earlier result: a slot that has appeared since then has still missed rows.
func (j *job) compareOutcome(ctx context.Context) error {
	var result *census.Result
	var err error
	if j.region.Run.outcome.before.Major == 0 {
		if result, err = census.LoadResult(ctx, j.Target, promotionResult); err != nil {
			return fmt.Errorf("the result could not be checked: %w", err)
		}
	}
	if result == nil {
		result = j.verifyPromoted(ctx)
		if err := result.Save(ctx, j.Target, promotionResult); err != nil { // clients wait, so go on
			j.Warn("the result of the catalog comparison is lost if this run is interrupted: %v", err)
		}
	}
	if result.Failure != "" {
		j.Warn("after the promotion, %s", result.Failure) // this host may fail before the last play
	}
	return result.Err()
}

// verifyPromoted checks that the new primary has the objects that it had as a standby, and its logical slots.
func (j *job) verifyPromoted(ctx context.Context) *census.Result {
	result := &census.Result{}
	after, err := j.takeCensusInOutage(ctx, j)
	if err != nil {
		result.Failure = "the result could not be checked: " + err.Error()
		return result
	}
	if len(after.Prepared) > 0 {
		result.Warn("these transactions were still prepared when %s was promoted, and hold their locks until they end: %s",
			j.Cluster, after.Prepared.Advice())
	}
	expected := j.region.Run.outcome.before
	expected.Slots = j.region.Run.outcome.slots
	if err := (census.Plan{}).Verify(&expected, after); err != nil {
		result.Failure = err.Error()
	} else {
		result.Report("the catalog comparison after the promotion found no unannounced change")
	}
	return result
}

// reportOutcome reports the stored result of a promotion, also one that a killed run has left. It returns an error if
// the comparison failed.
func (g Region) reportOutcome(ctx context.Context, t *runner.Target) error {
	if t.Check {
		return nil
	}
	result, err := census.LoadResult(ctx, t, promotionResult)
	if err != nil {
		return err
	}
	outcome := g.Run.outcome
	if result != nil && !outcome.isCompared {
		outcome.failure = result.Err()
	}
	if isTakingOver(t) {
		result.Show(t)
	} else if outcome.failure != nil {
		t.Warn("after an earlier promotion of %s, %v", t.Cluster, outcome.failure)
		outcome.failure = nil
	}
	if result != nil {
		err = t.Ensure(ctx, modules.File{Path: census.ResultFile(t.View, promotionResult), Absent: true, IsMarker: true})
	}
	if outcome.failure == nil {
		return err
	}
	return modules.Hint(fmt.Errorf("%s is promoted and accepts writes, but %w", t.Cluster, outcome.failure),
		"do not repeat the promotion; repair any unintended differences on %s. "+
			"The client of a missing slot must copy its tables again", t.Host.Name)
}
