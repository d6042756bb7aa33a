package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// beginRevisions records the revisions before the first play that applies roles. So a run that its checks refuse
// leaves none, and one that is killed leaves an unfinished one.
func (r *run) beginRevisions(ctx context.Context, reviews []*review, planned PlannedPlay) {
	if r.options.Check || !appliesRoles(planned.Play) {
		return
	}
	for _, v := range reviews {
		if v.isBegun {
			continue
		}
		if v.isBegun = true; !v.isNew {
			continue
		}
		v.checkout.AddCommit(&v.current.Origin, v.inventory)
		v.current.SetChanges(v.keys)
		v.current.FirstOn = v.listHosts(func(h *reviewedHost) bool { return h.State.IsEmpty() })
		if v.current.Limit, v.current.Outcome = r.options.Limit, revision.Unfinished; r.options.Local {
			v.current.Limit = v.hosts[0].name
		}
		for _, h := range v.hosts {
			h.State = h.Begin(v.current.Origin, v.checkout)
		}
		r.writeRecords(ctx, v, revision.Log{v.current})
	}
}

// endRevisions records how the run has ended. One that only repeats an unfinished revision adds none, so that a timer
// which fails every minute does not push years out of the log.
func (r *run) endRevisions(ctx context.Context, reviews []*review) {
	summary, now := r.summary(), time.Now().UTC()
	for _, v := range reviews {
		if !slices.ContainsFunc(v.hosts, (*reviewedHost).needsWrite) {
			r.noteDrift(v, summary)
			continue
		}
		if !v.isBegun {
			continue
		}
		var news revision.Log
		v.current.Outcome, v.current.Ended = r.findOutcome(v.cluster, summary), now
		if v.isNew {
			news = revision.Log{v.current}
		} else if v.current.Outcome == revision.Finished {
			news = v.completeOpenRevisions()
		}
		for _, h := range v.hosts {
			if !r.isStopped() {
				h.State = h.Finish()
			}
			if !v.isNew {
				h.State.Latest = v.latest
			}
		}
		r.writeRecords(ctx, v, news)
	}
}

func (r *run) findOutcome(cluster string, summary Summary) revision.Outcome {
	hosts := r.byCluster(r.plan.Hosts)[cluster]
	isFault := func(e runner.Event) bool { return e.Cluster == cluster && e.State == runner.Failed }
	switch {
	case summary.Kinds[advice.KindInterrupted]:
		return revision.Interrupted
	case summary.OK():
		return revision.Finished
	case r.isStopped(), len(r.activeLinks(hosts)) < len(hosts), slices.ContainsFunc(r.diagnosed.events, isFault):
		return revision.Failed
	}
	return revision.Finished // another cluster has failed
}

func (v *review) completeOpenRevisions() (completed revision.Log) {
	for _, open := range v.log {
		isClosed := func(h *reviewedHost) bool { return h.State.Open == open.ID && h.Finish().Open == "" }
		if open.Outcome != revision.Finished && slices.ContainsFunc(v.hosts, isClosed) {
			open.CompletedBy, open.Completed = v.current.User, v.current.Ended
			completed = append(completed, open)
		}
	}
	return completed
}

// noteDrift explains the changes of a run whose inventory has none.
func (r *run) noteDrift(v *review, summary Summary) {
	changed := v.listHosts(func(h *reviewedHost) bool { return summary.Hosts[h.name].Changed > 0 })
	isPlain := len(r.plan.tasked) == 0 && !r.plan.hasScope(runner.AllHosts|runner.OneCluster|platform.BothSides)
	if len(changed) > 0 && !v.isNew && isPlain && !r.options.Inventory.Dynamic() {
		r.emitEvent(runner.Event{Event: runner.EventNote, Cluster: v.cluster, Why: fmt.Sprintf(
			"no key of the inventory has changed since %s. The changes on %s are drift, or work that was due.",
			v.latest, joinFirstFew(changed))})
	}
}

// writeRecords sends each host its state and the new revisions. A full disk must not keep a run from its repairs.
func (r *run) writeRecords(ctx context.Context, v *review, news revision.Log) {
	if slices.ContainsFunc(v.hosts, func(h *reviewedHost) bool { return h.lacksLog }) {
		news = news.Merge(v.log) // after runs on different hosts, each may lack revisions of the others
	}
	var group sync.WaitGroup
	for _, h := range v.hosts {
		group.Go(func() {
			body, _ := json.Marshal(revision.Record{State: h.State, Log: news}) // the worker reports an empty body
			_, err := r.callForBody(ctx, h.name, wire.Request{WriteRevisions: true, Body: body})
			if _, isReported := errors.AsType[*workerFailure](err); isReported && !h.hasFailedWrite {
				h.hasFailedWrite = true
				r.emitEvent(runner.Event{
					Event: runner.EventWarning, Host: h.name, Why: "could not write the record of revisions: " + err.Error(),
				})
			}
		})
	}
	group.Wait()
}
