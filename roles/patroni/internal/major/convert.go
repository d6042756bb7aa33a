package major

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/internal/verbs/upgrade"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/upgrading"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// begin opens the journal on the leader, and does all that needs no outage.
func (u Upgrade) begin(ctx context.Context, t *runner.Target) error {
	u.Run.begun = true
	if u.Run.rehearsed == nil {
		return nil
	}
	if len(t.Failed) > 0 {
		t.EndRun()
		t.Warn("the upgrade has not begun: it needs all hosts, and %s left the run", strings.Join(t.Failed, ", "))
		return nil
	}
	running, err := postgres.Running(ctx, t.Observer)
	if err != nil {
		return err
	}
	old, err := member.ReadControl(ctx, t, running)
	if err != nil {
		return err
	}
	j := u.job(t,
		&upgrading.Plan{From: running.Major, To: member.Major(t.View), Leader: t.Host.Name, OldSystem: old.System})
	j.plan.Kept = j.chooseKept()
	if err := j.stillLeads(ctx); err != nil {
		return err
	}
	if err := t.Ensure(ctx, j.enter(upgrading.Begun)); err != nil {
		return err
	}
	return j.orReturn(ctx, (*job).prepare)
}

// stillLeads refuses a cluster that has changed since the rehearsal began, which can take long.
func (j *job) stillLeads(ctx context.Context) error {
	if err := j.upgrade.Healthy(ctx, j.Observer); err != nil {
		return err
	}
	if !rest.Of(j.Host).TakesWrites(ctx, j) {
		return runner.Refusing("%s does not lead any more", j.Host.Name).Next("run major-upgrade.yml again")
	}
	return nil
}

// prepare pauses Patroni, which then leaves the servers running when it stops: replicas stream to the very end.
func (j *job) prepare(ctx context.Context) error {
	initdb := func(ctx context.Context, h modules.Host) error {
		return errors.Join(j.upgrade.Run.rehearsed.initdb(ctx, h, j.new), j.save(ctx, h))
	}
	paused := func(ctx context.Context, r modules.Reader) (string, error) {
		snapshot := rest.TakeSnapshot(ctx, r, j.Group("postgres"))
		for _, name := range member.Names(j.View) {
			if !snapshot.Nodes[name].Pause {
				return name + " has not paused yet", nil
			}
		}
		if !snapshot.Nodes[j.Host.Name].TakesWrites() {
			return "", runner.Refuse("%s does not lead any more", j.Host.Name)
		}
		return "", nil
	}
	return j.Ensure(ctx, always("empty data of the new version", initdb), j.pause(true),
		modules.Until{Name: "every member has paused", Met: paused, Every: soon}, j.checkpoint())
}

// checkpoint leaves little to write for the shutdown, for which clients wait.
func (j *job) checkpoint() modules.Module {
	return always("checkpoint", func(ctx context.Context, h modules.Host) error {
		script := j.old.Server().Script(ctx, h, "postgres", "CHECKPOINT;", nil).Command()
		script.Deadline = long
		_, err := h.Exec(ctx, script)
		return err
	})
}

// detach stops Patroni on a replica, so that none takes over.
func (j *job) detach(ctx context.Context) error {
	if j.leads() {
		return nil
	}
	return j.Ensure(ctx, always("a copy of the configuration", j.save), j.checkpoint(), member.Stopped())
}

// stop begins the outage. A leader that shuts down waits until its replicas have its last WAL.
func (j *job) stop(ctx context.Context) error {
	if !j.leads() {
		return nil
	}
	return j.Ensure(ctx, always("clients of poolers wait", j.hold),
		always("Patroni and PostgreSQL stop", func(ctx context.Context, h modules.Host) error {
			if err := member.StopBoth(ctx, h, j.old); err != nil {
				return err
			}
			c, err := member.ReadControl(ctx, h, j.old)
			if err != nil {
				return err
			}
			if c.State != "shut down" {
				return fmt.Errorf("the leader's data is %s, and not shut down", c.State)
			}
			j.plan.Checkpoint = c.Checkpoint
			return errors.Join(j.plan.Write(ctx, h, j.Observer), j.archived(ctx, h))
		}))
}

// archived fails if the leader has stopped with WAL that waits for the archive: pg_upgrade could recycle it.
func (j *job) archived(ctx context.Context, r modules.Reader) error {
	names, err := r.ReadDir(ctx, cmp.Or(j.old.WAL, j.old.Data+"/pg_wal")+"/archive_status")
	for _, name := range names {
		if segment, waits := strings.CutSuffix(name, ".ready"); waits {
			return fmt.Errorf("the WAL file %s is not archived: see `pgrun status`, and repair archiving", segment)
		}
	}
	return err
}

func (j *job) hold(ctx context.Context, _ modules.Host) (err error) {
	run := j.upgrade.Run
	j.plan.Stopped = time.Now()
	if run.predicted > runner.HoldLimit {
		return &modules.LeftError{Why: fmt.Sprintf("they would wait for %s, and may for %s", run.predicted, runner.HoldLimit)}
	}
	if run.release, err = j.Hold(ctx); err != nil {
		j.Warn("clients of PgBouncer did not wait: %v", err)
	}
	return nil
}

// convert runs pg_upgrade on the leader, while the replicas stop.
func (j *job) convert(ctx context.Context) error {
	if !j.leads() {
		return j.stopReplica(ctx)
	}
	return j.do(ctx, "pg_upgrade --link", func(ctx context.Context, h modules.Host) error {
		if err := errors.Join(h.MakeDir(ctx, j.work(), private()), j.dropSlots(ctx, h)); err != nil {
			return err
		}
		// The old server's WAL after its shutdown checkpoint is of no use to the archive.
		err := j.pgUpgrade(ctx, h, j.new.Data, "--old-port="+sparePort, "--old-options=-c archive_mode=off")
		if err != nil {
			return err
		}
		if err := j.bundle(ctx, h); err != nil {
			return err
		}
		c, err := member.ReadControl(ctx, h, j.new)
		if err := errors.Join(err, j.carryOver(ctx, h)); err != nil {
			return err
		}
		j.plan.NewSystem, j.plan.Converted = c.System, c.Checkpoint
		return j.plan.Write(ctx, h, j.Observer)
	})
}

// dropSlots removes the logical slots that may be lost: pg_upgrade would refuse one whose client has not caught up.
func (j *job) dropSlots(ctx context.Context, h modules.Host) error {
	for slot := range j.upgrade.Run.rehearsed.Slots {
		if j.plan.From >= 17 && slices.Contains(j.upgrade.LoseSlots, slot) {
			if err := run(ctx, h, "rm", "-rf", j.old.Data+"/pg_replslot/"+slot); err != nil {
				return err
			}
		}
	}
	return nil
}

var (
	passed  = regexp.MustCompile(`(?m)^(.* ok *|-+|Performing .*|Failure, exiting)$`)
	details = regexp.MustCompile(`/\S+/pg_upgrade_output\.d/[^\s"]+\.(txt|log)`)
)

// pgUpgrade returns what pg_upgrade said, with the end of the file that it names: that is removed with the new data.
func (j *job) pgUpgrade(ctx context.Context, h modules.Host, data string, more ...string) error {
	c := command(append([]string{
		j.new.Bin + "/pg_upgrade", "--link", "--old-bindir=" + j.old.Bin, "--old-datadir=" + j.old.Data,
		"--new-datadir=" + data, "--new-port=" + sparePort, "--socketdir=" + j.new.Socket,
		"--jobs=" + strconv.Itoa(min(max(j.Facts.CPUs, 1), 8)),
	}, more...)...)
	c.Dir = j.work()
	result, err := h.Exec(ctx, c)
	if _, failed := errors.AsType[*modules.ExitError](err); !failed || result == nil {
		return err
	}
	said := passed.ReplaceAllString(string(result.Stdout)+string(result.Stderr), "")
	if file := details.FindString(said); file != "" {
		text, _ := h.ReadFile(ctx, file, 0)
		said += " " + string(text[max(0, len(text)-600):])
	}
	return errors.New("pg_upgrade: " + strings.Join(strings.Fields(said), " "))
}

// mostParts is how many parts the controller relays in one play.
const mostParts = 96

// bundle offers the replicas what they need besides their own files.
func (j *job) bundle(ctx context.Context, h modules.Host) error {
	followers := rest.Undelayed(j.View) - 1
	if j.plan.Kept != "" {
		followers--
	}
	if followers == 0 {
		return nil
	}
	argv := program.ArgvNow(ctx, h, upgrade.Bundle(), j.old.Data, j.new.Data, j.work(), strconv.Itoa(runner.MostRelayed))
	result, err := h.Exec(ctx, command(argv...))
	if err != nil {
		return err
	}
	parts, err := strconv.Atoi(strings.TrimSpace(string(result.Stdout)))
	if parts*followers > mostParts {
		return err
	}
	files := make([]string, parts)
	for i := range files {
		files[i] = upgrade.Part(j.work(), i)
	}
	j.Offer(files)
	j.plan.Parts = parts
	return err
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
		modules.Until{Name: "the last WAL is replayed", Met: replayed, Every: soon, Deadline: replayWithin, Optional: true},
		always("PostgreSQL stops", func(ctx context.Context, h modules.Host) error {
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
	c, err := member.ReadControl(ctx, r, j.old)
	if err != nil {
		return err
	}
	if c != (member.Control{System: j.plan.OldSystem, State: "shut down in recovery", Checkpoint: j.plan.Checkpoint}) {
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
	if j.plan.Parts == 0 {
		return errors.New("the catalogs are too large to go through the controller")
	}
	if err := errors.Join(run(ctx, h, "rm", "-rf", j.work()), h.MakeDir(ctx, j.work(), private())); err != nil {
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
	if err := errors.Join(h.Remove(ctx, j.new.Data), run(ctx, h, argv...)); err != nil {
		return err
	}
	return j.carryOver(ctx, h)
}
