package outage

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

// listTimeout keeps a lock on an unlogged table from using up the time of the step.
const listTimeout = 20 * time.Second

// RefuseEmptyingUnlogged refuses a step on the leader that ends in a promotion, if that would empty an unlogged table
// which the inventory does not name. cause names the step.
func RefuseEmptyingUnlogged(ctx context.Context, o *runner.Observer, m member.Member, cause string) error {
	if m.LoseUnlogged.IsAll() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	now, err := census.Take(ctx, o, member.Server(o.View))
	if err != nil {
		return runner.Refusing("%s empties all unlogged tables, and they could not be listed", cause).
			Because("%v", err).Next("correct that, and run this again").
			Next("or, to accept their loss, add -e '{patroni: {lose_unlogged: [all]}}'")
	}
	return m.LoseUnlogged.RefuseOthers(now, cause)
}
