package major

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/upgrade"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// maxParts is how many parts the controller relays in one play.
const maxParts = 96

// countFollowers returns how many replicas are to link their files.
func (j *job) countFollowers() int {
	if j.plan.Kept != "" {
		return rest.Undelayed(j.View) - 2
	}
	return rest.Undelayed(j.View) - 1
}

// offerBundle offers the replicas what they need besides their own files, if those are still equal to the leader's.
func (j *job) offerBundle(ctx context.Context, h modules.Host, stopped shutdown) error {
	if j.countFollowers() == 0 {
		return nil
	}
	last, err := j.readLastChange(ctx, h)
	if err != nil {
		return err
	}
	if last.Modified.After(stopped.time) {
		j.plan.Changed = last.File
		return nil
	}
	parts, err := j.writeBundle(ctx, h, j.old, j.new)
	if err != nil {
		return err
	}
	if parts*j.countFollowers() > maxParts {
		return nil
	}
	files := make([]string, parts)
	for i := range files {
		files[i] = upgrade.Part(j.work(), i)
	}
	j.Offer(files)
	j.plan.Parts = parts
	return nil
}

// writeBundle returns the number of its parts.
func (j *job) writeBundle(ctx context.Context, h modules.Host, from, to postgres.Installation) (int, error) {
	argv := program.ArgvNow(ctx, h, upgrade.Bundle(), from.Data, to.Data, j.work(), strconv.Itoa(runner.MostRelayed))
	result, err := h.Exec(ctx, command(argv...))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(result.Stdout)))
}

// replayWithin is how long a replica may take to replay the leader's last WAL.
const replayWithin = 20 * time.Second

// stopReplica stops it at the leader's shutdown checkpoint. The one that is kept must have that: it is the way back.
func (j *job) stopReplica(ctx context.Context) error {
	const read = "SELECT pg_catalog.to_json(pg_catalog.pg_last_wal_replay_lsn() OPERATOR(pg_catalog.>) " +
		":'checkpoint'::pg_catalog.pg_lsn);\n"
	replayed := func(ctx context.Context, r modules.Reader) (string, error) {
		var has bool
		err := j.old.Server().Query(ctx, r, "postgres", read, map[string]string{"checkpoint": j.plan.Checkpoint}, &has)
		if has || rest.Delay(j.Host) > 0 {
			return "", nil
		}
		return "it replays", err
	}
	return j.Ensure(ctx,
		modules.Until{Name: "the last WAL is replayed", Met: replayed, Every: procedure.FastPoll,
			Deadline: replayWithin, Optional: true},
		procedure.Always("census", j.saveReplicaCensus),
		procedure.Always("PostgreSQL stops", func(ctx context.Context, h modules.Host) error {
			if err := member.ShutDown(ctx, h, j.old); err != nil {
				return err
			}
			if j.kept() {
				return j.equal(ctx, h)
			}
			return nil
		}))
}

// equal returns why this replica's old data is not proven to be the leader's.
func (j *job) equal(ctx context.Context, r modules.Reader) error {
	c, err := readControl(ctx, r, j.old)
	if err != nil {
		return err
	}
	if !isAt(c, j.plan.OldSystem, controldata.ShutDownInRecovery, j.plan.Checkpoint) {
		return fmt.Errorf("its data is %s at the checkpoint %s, and the leader stopped at %s", c.State, c.Checkpoint,
			j.plan.Checkpoint)
	}
	return nil
}

// link makes a replica's new data. Without any, Patroni copies the leader's.
func (j *job) link(ctx context.Context) error {
	if j.leads() || j.kept() {
		return nil
	}
	return j.do(ctx, "new data, linked to the old", func(ctx context.Context, h modules.Host) error {
		err := j.unbundle(ctx, h)
		if err == nil {
			return nil
		}
		j.Warn("%s is copied anew, since it cannot link its own files: %v", j.Host.Name, err)
		return discard(ctx, h, j.new, j.old)
	})
}

func (j *job) unbundle(ctx context.Context, h modules.Host) error {
	if err := j.equal(ctx, h); err != nil {
		return err
	}
	if j.plan.Changed != "" {
		return fmt.Errorf("the leader's file %s has changed since the shutdown checkpoint", j.plan.Changed)
	}
	if j.plan.Parts == 0 {
		return errors.New("the catalogs are too large to go through the controller")
	}
	if err := j.makeWork(ctx, h); err != nil {
		return err
	}
	for i := range j.plan.Parts {
		part, err := j.Fetch(ctx, j.plan.Leader, i)
		if err != nil {
			return err
		}
		file := modules.Content{Path: upgrade.Part(j.work(), i), Data: part, Attributes: private()}
		if err := h.WriteFile(ctx, file); err != nil {
			return err
		}
	}
	argv := program.ArgvNow(ctx, h, upgrade.Unbundle(), j.old.Data, j.new.Data, j.new.WAL, j.work())
	if err := h.Remove(ctx, j.new.Data); err != nil {
		return err
	}
	if err := run(ctx, h, argv...); err != nil {
		return err
	}
	return j.carryOver(ctx, h)
}
