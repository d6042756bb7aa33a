package objects

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/modules"
)

// notifier is what the steps in a database need of runner.Target.
type notifier interface {
	Warn(format string, args ...any)
	AfterRestart(ctx context.Context, step, why string)
}

// mutedNotifier only remembers that a step had something to report.
type mutedNotifier struct{ hasNews bool }

func (n *mutedNotifier) Warn(string, ...any) { n.hasNews = true }

func (n *mutedNotifier) AfterRestart(context.Context, string, string) { n.hasNews = true }

// stepsInDatabases returns the steps in all databases. Steps run one at a time, and most find nothing to do. So the
// first step of a few databases checks all of theirs at once, and those that have passed need no query of their own.
func (w *Wanted) stepsInDatabases(t notifier, v *catalogCache) (steps []modules.Module) {
	hasNoSteps := func(db Database) bool { return len(w.stepsInDatabase(t, v, db)) == 0 }
	for group := range slices.Chunk(slices.DeleteFunc(withoutAbsent(w.Databases), hasNoSteps), perdatabase.Sessions) {
		var ahead sync.Once
		var found []outlook
		for i, db := range group {
			for n, step := range w.stepsInDatabase(t, v, db) {
				find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
					ahead.Do(func() { found = w.checkAhead(ctx, r, v, group) })
					switch {
					case found == nil:
					case n < found[i].passed:
						return nil, nil
					case n == found[i].passed && found[i].failure != nil:
						return nil, found[i].failure
					}
					return step.Check(ctx, r)
				}
				steps = append(steps, modules.Func{Name: step.String(), Find: find})
			}
		}
	}
	return steps
}

// aheadTimeout leaves a database that is slow or locked to its own steps, each of which has its own timeout.
const aheadTimeout = 5 * time.Second

// outlook is what is known of a database's steps before they run.
type outlook struct {
	passed  int   // how many of the first have nothing to change or report
	failure error // of the next one's query
}

// checkAhead returns an outlook for each database, or nil.
func (w *Wanted) checkAhead(ctx context.Context, r modules.Reader, v *catalogCache, group []Database) []outlook {
	if len(group) == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, aheadTimeout)
	defer cancel()
	if _, err := v.readCluster(ctx, r); err != nil { // from here on, the checks only read the cache
		return nil
	}
	found, _ := perdatabase.Map(ctx, group, func(ctx context.Context, db Database) (o outlook, _ error) {
		var muted mutedNotifier
		for _, step := range w.stepsInDatabase(&muted, v, db) {
			change, err := step.Check(ctx, r)
			if isFailedStatement(err) && ctx.Err() == nil { // otherwise the search for a lock may have been cut short
				o.failure = err
			}
			if change != nil || err != nil || muted.hasNews {
				break
			}
			o.passed++
		}
		return o, nil
	})
	return found
}

func isFailedStatement(err error) bool {
	const scriptError = 3 // psql's exit code
	exit, hasExited := errors.AsType[*modules.ExitError](err)
	return hasExited && exit.Code == scriptError
}
