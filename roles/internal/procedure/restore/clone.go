package restore

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/clonestate"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// cloneJob is a restore from another cluster's backups, on one host. Its plan exists only in memory.
type cloneJob struct {
	*job
	state *clonestate.State // nil until the copy is complete and accepted
}

// CloneActions returns the members' actions of clone.yml.
func CloneActions() []runner.Action {
	consent := runner.Consent()
	consent.What += " that is filled"
	consent.Optional = true // an empty cluster needs none, so the hosts decide
	check := cloneAction(clonestate.Check, (*cloneJob).checkCluster)
	check.Takes = append(restorekit.Targets(), clonestate.From(), consent, runner.Variable{
		Name: "ignore", Form: restorekit.DataFaults,
		What:  restorekit.DataFaults + ", to accept even data that lacks files or has a database that cannot be read",
		Valid: restorekit.AcceptOnly(restorekit.DataFaults, "leave the variable out to refuse such data"),
	})
	return []runner.Action{
		check,
		cloneAction(clonestate.Plan, (*cloneJob).checkSource),
		cloneAction(clonestate.Prepare, beforeOpening((*cloneJob).prepareClone)),
		cloneAction(clonestate.CheckCopy, beforeOpening((*cloneJob).checkCopy)),
		cloneAction(clonestate.Begin, beforeOpening((*cloneJob).openProcedure)),
		cloneAction(clonestate.Stop, whileOpen((*cloneJob).stopMember)),
		cloneAction(clonestate.Replace, whileOpen((*cloneJob).startLeader)),
		cloneAction(clonestate.Follow, whileOpen((*cloneJob).followLeader)),
		cloneAction(clonestate.MarkFollowed, whileOpen((*cloneJob).recordFollowed)),
		cloneAction(clonestate.Clean, whileOpen((*cloneJob).deleteReplaced)),
		cloneAction(clonestate.Close, (*cloneJob).closeProcedure),
	}
}

type cloneStep func(*cloneJob, context.Context) error

func cloneAction(name string, step cloneStep) runner.Action {
	return runner.Action{Name: name, Unanimous: true, Do: func(ctx context.Context, t *runner.Target) error {
		c, err := loadClone(ctx, t)
		if err != nil {
			return err
		}
		return step(c, ctx)
	}}
}

// beforeOpening skips a step when a run is resumed.
func beforeOpening(step cloneStep) cloneStep {
	return func(c *cloneJob, ctx context.Context) error {
		if c.state != nil {
			return nil
		}
		return step(c, ctx)
	}
}

// whileOpen guards the steps that stop members or remove data.
func whileOpen(step cloneStep) cloneStep {
	return func(c *cloneJob, ctx context.Context) error {
		if c.state == nil {
			return runner.Refusing("no member has made the copy").Because("the cluster may have had no leader for a moment").
				Next("run this again")
		}
		return step(c, ctx)
	}
}

func loadClone(ctx context.Context, t *runner.Target) (c *cloneJob, err error) {
	if err := clonestate.RefuseTags(t.Observer); err != nil {
		return nil, err
	}
	if _, err := conf.Read(ctx, t); err != nil {
		return nil, runner.Refusing("%s is not a member of %s yet", t.Host.Name, t.Cluster).Because("%v", err).
			Next("run site.yml for %s, and then this again", t.Cluster)
	}
	c = &cloneJob{job: newJob(t, &restorestate.Plan{})}
	c.source = c.request.From
	if c.target, err = cloneTargetOf(t.Given); err != nil {
		return nil, err
	}
	state, err := clonestate.Read(ctx, t.Observer)
	switch {
	case err != nil:
		return nil, err
	case state == nil:
	case state.From == c.source && state.Target == c.target.text:
		c.state, c.plan.Began, c.plan.Host = state, state.Began, state.Host
	case !state.Followed:
		return nil, runner.Refusing("a clone of %s (%s) has not finished", state.From, state.Target).
			Next("finish that clone first").Next("to see the command that finishes it, run `pgrun status`")
	}
	return c, nil
}

// cloneTargetOf is like targetOf, but defaults to the end of the archive.
func cloneTargetOf(given map[string]string) (target, error) {
	if given["time"]+given["latest"]+given["xid"]+given["lsn"]+given["name"]+given["set"] != "" {
		return targetOf(given)
	}
	withLatest := map[string]string{"latest": "true"}
	maps.Copy(withLatest, given)
	return targetOf(withLatest)
}

// clonedMarker holds the state of a complete copy until it is written to etcd.
const clonedMarker = "cloned"

// openProcedure is the point of no return.
func (c *cloneJob) openProcedure(ctx context.Context) error {
	text, err := modules.ReadText(ctx, c, c.markerPath(clonedMarker))
	if text == "" {
		return err
	}
	var state clonestate.State
	if err := json.Unmarshal([]byte(text), &state); err != nil {
		return err
	}
	// The copy may have taken hours, and somebody may have begun to use the cluster.
	if err := runInOrder(ctx, c.refuseOverwrite, c.refuseForeignBackups); err != nil {
		return err
	}
	open := func(ctx context.Context, h modules.Host) error { return state.Open(ctx, h, c.Observer) }
	return c.Ensure(ctx, newStateStep(modules.VerbCreate, open))
}

func newStateStep(verb modules.Verb, apply func(context.Context, modules.Host) error) modules.Module {
	return procedure.Step("procedure state", verb.Of("the clone's state in etcd").Internal(), apply)
}

func (c *cloneJob) stopMember(ctx context.Context) error {
	if c.state.Replaced {
		return nil
	}
	if err := refusePaused(ctx, c.Observer); err != nil {
		return err
	}
	// The copy may reuse names of WAL files, which pgBackRest would report as archived.
	label := modules.Verb("clear").Of("pgBackRest's spool directory")
	spool := procedure.Step("pgBackRest's spool is emptied", label, func(ctx context.Context, h modules.Host) error {
		return removeAll(ctx, h, "/var/spool/pgbackrest/archive/"+c.Cluster)
	})
	return c.Ensure(ctx, append(c.stopSteps(), spool)...)
}

func (c *cloneJob) startLeader(ctx context.Context) error {
	if c.state.Followed || c.state.Host != c.Host.Name {
		return nil
	}
	label := modules.VerbRemove.Of("Patroni's state of the old data from etcd")
	reset := procedure.Step("state of the old data in etcd", label, func(ctx context.Context, h modules.Host) error {
		if err := c.resetPatroniKeys(ctx, h); err != nil {
			return err
		}
		if err := restorestate.DeletePast(ctx, h, c.View); err != nil {
			return err
		}
		return c.state.Write(ctx, h, c.View, clonestate.Replace)
	})
	if !c.state.Replaced {
		if err := c.Ensure(ctx, c.swapStep(), reset); err != nil {
			return err
		}
	}
	err := c.Ensure(ctx, conf.Service(), c.waitForClonedLeader())
	return modules.Hint(memberwatch.Member{View: c.View}.WithQuote(ctx, c, err), "run this again")
}

func (c *cloneJob) waitForClonedLeader() modules.Until {
	return patronikit.For(c.Target).UntilLeader("the leader runs on the copy", patronikit.WithSystem(c.state.System))
}

func (c *cloneJob) followLeader(ctx context.Context) error {
	if c.state.Followed || c.state.Host == c.Host.Name {
		return nil
	}
	if err := (locales.Wanted{Used: c.state.Locales}).Ensure(ctx, c.Target); err != nil {
		return err
	}
	unit, err := c.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if !unit.Running() {
		c.locations = slices.Concat(c.locations, c.state.Locations)
		if err := c.Ensure(ctx, c.waitForClonedLeader(), c.moveOrDeleteOldData(), c.clearExternalDirs()); err != nil {
			return err
		}
	}
	return c.startReplica(ctx)
}

func (c *cloneJob) recordFollowed(ctx context.Context) error {
	if c.state.Followed || !procedure.IsJournalWriter(c.Target) {
		return nil
	}
	write := func(ctx context.Context, h modules.Host) error {
		return c.state.Write(ctx, h, c.View, clonestate.MarkFollowed)
	}
	return c.Ensure(ctx, c.waitForClonedLeader(), newStateStep(modules.VerbUpdate, write))
}

// deleteReplaced deletes the data that this procedure has moved aside. Otherwise every refresh would add to the disk.
func (c *cloneJob) deleteReplaced(ctx context.Context) error {
	if !c.state.Followed {
		return nil
	}
	c.locations = nil // other files that were in a tablespace's way are not the cluster's
	former := c.plan.Former(c.server.Data)
	label := modules.Verb("delete").Of("the old data in " + former)
	remove := procedure.Step("the old data is deleted", label, func(ctx context.Context, h modules.Host) error {
		if err := refuseRunningServer(ctx, h, former); err != nil {
			return err
		}
		return c.removeWithExternal(ctx, h, former, c.plan.Former, former)
	})
	if err := c.Ensure(ctx, append(c.removeMarkers(), remove, c.discardStep())...); err != nil {
		return err
	}
	return c.awaitSyncReplica(ctx) // the next plays write
}

func (c *cloneJob) closeProcedure(ctx context.Context) error {
	if c.state == nil || !c.state.Followed || !procedure.IsJournalWriter(c.Target) {
		return nil
	}
	c.ReportValues(c.Cluster+" is a clone of "+c.source+": "+c.state.Target, 0, values.Field("source", c.source))
	for _, note := range c.state.Notes {
		c.Report(note, 0)
	}
	for _, warning := range c.state.Warnings {
		c.Warn("%s", warning)
	}
	return c.Ensure(ctx, newStateStep(modules.VerbRemove, func(ctx context.Context, h modules.Host) error {
		if err := api.Of(c.View, h.Send).Delete(ctx, checkResultKey(c.View)); err != nil {
			return err
		}
		return c.state.Delete(ctx, h, c.View)
	}))
}
