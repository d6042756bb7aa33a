package worker

import (
	"context"
	"encoding/json"

	"github.com/pgrun/pgrun/internal/aws/roster"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/internal/status/record"
)

// serveInstances reads or writes the host's lists of the EC2 instances in other regions.
func (s *session) serveInstances(ctx context.Context, r wire.Request) wire.Reply {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	if r.ReadInstances {
		var wanted []roster.Key
		failure := s.engine.Failure(json.Unmarshal(r.Body, &wanted))
		copies := roster.ReadCopies(ctx, s.worker.Host, s.setup.Cluster, wanted)
		return wire.Reply{Done: &wire.Done{Failure: failure}, Body: record.New(copies).Data}
	}
	var copies []roster.Copy
	err := json.Unmarshal(r.Body, &copies)
	if err == nil {
		err = roster.WriteCopies(ctx, s.worker.Host, s.setup.Cluster, copies)
	}
	return wire.Reply{Done: &wire.Done{Failure: s.engine.Failure(err)}}
}
