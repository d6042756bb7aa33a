package worker

import (
	"context"
	"encoding/json"

	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/internal/status/record"
)

// addAppliedState completes the answer to the setup, which saves every run a round trip.
func (s *session) addAppliedState(ctx context.Context, ready *wire.Ready) wire.Reply {
	reply := wire.Reply{Ready: ready}
	if ready.Failure != nil || s.setup.TasksOnly || s.worker.Host == nil {
		return reply
	}
	if ready.Release = release.ReadInstalled(ctx, s.worker.Host); s.setup.WantsState {
		reply.Body = record.New(revision.ReadState(ctx, s.worker.Host, s.setup.Cluster)).Data
	} else if ready.Release == "" { // no service of this host calls pgrun
		ready.Release = revision.ReadState(ctx, s.worker.Host, s.setup.Cluster).State.Release
	}
	return reply
}

// serveRevisions reads or writes the host's record. It does so after a stop too, and a failure is none of the run.
func (s *session) serveRevisions(ctx context.Context, r wire.Request) wire.Reply {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	if r.ReadRevisions {
		return wire.Reply{Done: &wire.Done{}, Body: record.New(revision.Read(ctx, s.worker.Host, s.setup.Cluster)).Data}
	}
	var update revision.Record
	err := json.Unmarshal(r.Body, &update)
	if err == nil {
		err = revision.Write(ctx, s.worker.Host, s.setup.Cluster, update)
	}
	return wire.Reply{Done: &wire.Done{Failure: s.engine.Failure(err)}}
}
