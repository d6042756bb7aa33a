package majorupgrade

import (
	"context"
	"errors"
	"strconv"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/postgres"
)

// runHelper runs one of pgrun's helper commands as postgres.
func runHelper(ctx context.Context, h modules.Host, c helper.Command, args ...string) (*modules.Result, error) {
	return pggauge.Activity{What: c.Name}.Exec(ctx, h, postgresCommand(program.ArgvNow(ctx, h, c, args...)...))
}

// newActivity returns the activity of a client program, whose work is mostly done by servers.
func (s *source) newActivity(what string) pggauge.Activity {
	return pggauge.Activity{What: what, Roles: []string{pgusers.Superuser, s.Bootstrap.Name}, Port: sparePort}
}

// withRelations returns an activity that counts how many relations of the old data the new data has.
func withRelations(a pggauge.Activity, r modules.Reader, from, to postgres.Installation) pggauge.Activity {
	var total int64
	a.Unit, a.Count = "relations", func(ctx context.Context) (int64, int64) {
		if total == 0 {
			total = countRelations(ctx, r, from.Data)
		}
		return countRelations(ctx, r, to.Data), total
	}
	return a
}

// firstUserOID is the lowest OID that initdb does not use.
const firstUserOID = 16384

// countRelations estimates the users' tables, indexes and sequences by their files in the default tablespace.
func countRelations(ctx context.Context, r modules.Reader, data string) (count int64) {
	databases, _ := r.ReadDir(ctx, data+"/base") // pg_upgrade drops and creates some meanwhile
	for _, database := range databases {
		files, _ := r.ReadDir(ctx, data+"/base/"+database)
		for _, name := range files {
			if number, _ := strconv.ParseUint(name, 10, 32); number >= firstUserOID {
				count++
			}
		}
	}
	return count
}

func isStandstill(err error) bool {
	_, is := errors.AsType[*gauge.StandstillError](err)
	return is
}

// abortIfStuck returns failure. After a standstill it first kills the temporary servers, since a hung session would
// keep them from stopping, and so hold up the rollback. It spares the old data, whose unlogged tables a crash empties.
func (j *job) abortIfStuck(ctx context.Context, h modules.Host, failure error, servers ...postgres.Installation) error {
	if !isStandstill(failure) {
		return failure
	}
	for _, i := range servers {
		if port, _ := patronikit.ListensOn(ctx, h, i.Data); port == sparePort && i.Data != j.old.Data {
			err := runAsPostgres(ctx, h, i.Bin+"/pg_ctl", "stop", "--silent", "--mode=immediate", "--pgdata="+i.Data)
			failure = errors.Join(failure, err)
		}
	}
	return failure
}

// listReplays returns what the replicas have left to replay. A delayed one is reinitialized anyway.
func (j *job) listReplays() (backlogs []handover.Backlog) {
	for p := range j.Each("postgres") {
		if p.Name != j.plan.Leader && rest.Delay(p) == 0 {
			replay := handover.Replay(rest.Of(j.Host), rest.Of(p))
			replay.Harm = "clients could not write until " + p.Name + " has replayed all of it"
			backlogs = append(backlogs, replay)
		}
	}
	return backlogs
}

// awaitBacklogs waits on the leader, while clients write, for the work that would lengthen the outage or fail in it.
func (j *job) awaitBacklogs(ctx context.Context) error {
	archive := handover.Archive(j.old.Data)
	archive.Floor, archive.Harm = 0, "the new version would not archive it"
	return j.Ensure(ctx, handover.WaitForBackup(j.old.Server()),
		handover.Wait("the replicas and the archiver have caught up", append(j.listReplays(), archive)...))
}

// warnOfBacklogs tells a plan or a rehearsal what awaitBacklogs would wait for.
func (j *job) warnOfBacklogs(ctx context.Context) error {
	if !j.Check && !parseVariables(j.Target).rehearse {
		return nil
	}
	predictions, err := handover.Forecast(ctx, j, append(j.listReplays(), handover.Archive(j.old.Data))...)
	for _, o := range predictions {
		if !o.IsSmall {
			j.Warn("the upgrade waits for the %s (%s), and refuses if that does not shrink", o.What, o.Describe())
		}
	}
	return err
}
