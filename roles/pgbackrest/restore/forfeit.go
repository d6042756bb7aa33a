package restore

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/runner"
)

// warnOfLosses says, on one host, what is gone with the host that restored.
func (j *job) warnOfLosses(ctx context.Context) error {
	if !j.plan.Orphaned(j.View) || keeper(j.Observer, j.plan) != j.Host.Name {
		return nil
	}
	if j.plan.Led { // it took writes while the others stopped
		j.Warn("what %s wrote last to the former data, and no other member received, is lost unless it is in a repository that can be read", j.plan.Host)
	}
	lost, err := j.forfeited(ctx)
	if lost != "" {
		j.Warn("going back to the former data loses %s", lost)
	}
	return err
}

// adviseUndo is a refusal that sends the operator to restore-undo.yml, and says what that would cost.
func (j *job) adviseUndo(ctx context.Context, format string, args ...any) error {
	lost, err := j.forfeited(ctx)
	if err != nil {
		return err
	}
	if lost != "" {
		lost = ". Going back loses " + lost
	}
	return runner.Refuse("%s%s", fmt.Sprintf(format, args...), lost)
}

// forfeited names what only the restored data has, "" if that never took the place of the former. The plan no
// longer tells after an undo that was interrupted.
func (j *job) forfeited(ctx context.Context) (string, error) {
	past, err := restoring.ReadPast(ctx, j.Get, j.View)
	for _, p := range past {
		if p.Began.Equal(j.plan.Began) {
			return fmt.Sprintf("all that clients wrote to the restored data on %s since %s", j.plan.Host, p.At.UTC().Format(time.RFC3339)), nil
		}
	}
	return "", err
}
