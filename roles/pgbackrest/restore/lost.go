package restore

import (
	"context"
	"fmt"
	"strconv"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
)

// The copy asks all repositories that answered when it was made, and its recovery fails while one of them does. It
// can do without that one where missing WAL would show: PostgreSQL fails before a target that it does not reach,
// and refuseShort compares the end with that of the former leader.

// endIsKnown reports whether the restored data cannot end too early unnoticed, if it is of this cluster.
func (j *job) endIsKnown() bool { return j.target.kind != "default" || j.needsAll() }

// outlivesRepository reports whether a copy stays whose backup no repository lists: it may be in one that does not
// answer, and the members would be down for as long as another copy takes.
func (j *job) outlivesRepository(ctx context.Context) bool {
	return j.has.Failure() != nil && j.plan.Halted && j.endIsKnown() && Leader(ctx, j, j.View) == ""
}

// withoutLost returns the settings with which the recovery asks only the repositories that answer. There are none
// if all answer, or if the others are needed.
func (j *job) withoutLost(ctx context.Context, r modules.Reader) (map[string]string, error) {
	if !j.endIsKnown() {
		return nil, nil
	}
	has, err := repo.Read(ctx, r, repo.Of(j.View))
	if err != nil || has.Failure() == nil { // the recovery tries again, and says what fails
		return nil, ctx.Err()
	}
	system, err := j.says(ctx, r, j.restored(), systemOf)
	if err != nil {
		return nil, err
	}
	j.archives = nil
	for _, state := range has.Repositories {
		if state.Err() == nil && has.Current(state.Number) == system {
			j.archives = append(j.archives, state.Number)
		}
	}
	if enough, err := j.suffices(ctx, r, has, system); err != nil || !enough || len(j.archives) == 0 {
		return nil, err
	}
	j.Warn("the recovery ends without one of the repositories: %v", has.Failure())
	return map[string]string{"restore_command": j.getsWAL()}, nil
}

// suffices reports whether the repositories that answer know all timelines up to that of the former data. Otherwise
// the restored data would stay on an earlier one, or begin one with a number that has been used.
func (j *job) suffices(ctx context.Context, r modules.Reader, has repo.Stanza, system string) (bool, error) {
	if same, err := j.sameCluster(ctx, r); err != nil || !same { // there is nothing to compare with
		return j.target.kind != "default", err
	}
	from, err := j.timelineIn(ctx, r, j.restored())
	if err != nil {
		return false, err
	}
	to, err := j.timelineIn(ctx, r, j.server.Data)
	if err != nil {
		return false, err
	}
	var histories []string
	for timeline := from + 1; timeline <= to; timeline++ {
		histories = append(histories, fmt.Sprintf("%08X.history", timeline))
	}
	lacking, err := has.Lacking(ctx, r, repo.Of(j.View), system, histories)
	return len(lacking) == 0, err
}

// timelineIn returns the timeline of the last checkpoint of the data in a folder.
func (j *job) timelineIn(ctx context.Context, r modules.Reader, data string) (int, error) {
	timeline, err := j.says(ctx, r, data, timelineOf)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(timeline)
}
