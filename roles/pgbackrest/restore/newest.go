package restore

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// When the host that restores is lost, the member that starts first leads. The order in which they stopped does not
// tell which has the newest data, since any may have lagged. So they compare the ends of their WAL.

// leaderless reports whether the host that restores is lost for good, and no other has taken over.
func (j *job) leaderless(ctx context.Context) bool {
	return j.plan.Orphaned(j.View) && Leader(ctx, j, j.View) == ""
}

// first names the member that starts before the others.
func (j *job) first(ctx context.Context) (string, error) {
	first := keeper(j.Observer, j.plan)
	if !j.plan.Orphaned(j.View) {
		return first, nil
	}
	ends, err := restoring.ReadEnds(ctx, j.Get, j.View)
	members := j.Group("postgres")
	for _, p := range members {
		if ends[p.Name].After(ends[first]) && !slices.Contains(j.Unreached(members), p.Name) {
			first = p.Name
		}
	}
	return first, err
}

// tellEnd tells the other members how new the data here is.
func (j *job) tellEnd() modules.Module {
	return modules.Always("end of this host's WAL", modules.Change{Summary: "noted in etcd: the newest data leads", Deadline: time.Hour, Apply: func(ctx context.Context, h modules.Host) error {
		end, err := j.end(ctx, h)
		if err != nil {
			return modules.Hint(runner.Refuse("%s may have the newest data, but the end of its WAL cannot be read: %w", j.Host.Name, err),
				"run this again. If its data is damaged, move %s away first: the host then gets the data of the next leader", j.server.Data)
		}
		return end.Write(ctx, h, j.View)
	}})
}

var (
	reached  = regexp.MustCompile(`(?m)^(?:Latest checkpoint|Minimum recovery ending) location: +([0-9A-F]+/[0-9A-F]+)$`)
	recordAt = regexp.MustCompile(`lsn: ([0-9A-F]+/[0-9A-F]+)`)
)

// end returns that of the WAL here; zero for a member that has no data, or may not lead.
func (j *job) end(ctx context.Context, h modules.Host) (end restoring.End, err error) {
	if there, err := modules.Lookup(ctx, h, j.server.Data+"/global/pg_control"); err != nil || there == nil {
		return end, err
	}
	if own, err := conf.Read(ctx, h); err != nil || rest.On(own.Tags["nofailover"]) {
		return end, err
	}
	on, err := j.lastTimeline(ctx)
	if err != nil {
		return end, err
	}
	text, err := j.control(ctx, h, j.server.Data)
	if err != nil {
		return end, err
	}
	for _, found := range reached.FindAllSubmatch(text, -1) {
		end.Position = max(end.Position, repo.Position(string(found[1])))
	}
	if end.Position, err = j.received(ctx, h, on, end.Position); err != nil {
		return restoring.End{}, err
	}
	end.Timeline, err = strconv.Atoi(on)
	return end, err
}

// received returns a position in the last record of WAL, if there are any after one that was replayed. pg_waldump always
// fails at the end of the WAL, so only its output counts.
func (j *job) received(ctx context.Context, h modules.Host, timeline string, replayed uint64) (uint64, error) {
	result, err := h.Exec(ctx, modules.Command{Argv: []string{
		"sh", "-c", `"$@" | tail -n 1`, "sh", j.server.Bin + "/pg_waldump", "--path=" + j.server.Data + "/pg_wal", "--timeline=" + timeline,
		fmt.Sprintf("--start=%X/%X", replayed>>32, replayed&(1<<32-1)),
	}, User: postgres.Superuser, Deadline: time.Hour})
	if err != nil {
		return 0, err
	}
	if last := recordAt.FindSubmatch(result.Stdout); last != nil {
		return repo.Position(string(last[1])) + 1, nil
	}
	return replayed, nil
}
