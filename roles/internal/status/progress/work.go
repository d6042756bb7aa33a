// Package progress follows a member on its way to streaming: its copy, rewind, recovery and catching up. It tells work
// that only needs time from a fault, for the status and for the wait of site.yml and reinit.yml.
package progress

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/runner"
)

// Work is what keeps this host's server from accepting connections.
type Work struct {
	gauge.Progress

	kind       pggauge.Kind
	isOffline  bool   // no postmaster runs
	isFetching bool   // restore_command runs
	suspended  string // which of its processes a signal has stopped
}

func newServer(v *runner.View) *pggauge.Server {
	paths := member.Paths(v)
	return pggauge.NewServer(paths.Bin, paths.Data)
}

// readWork reads a server that accepts no connections. Work that cannot be read counts as none.
func readWork(ctx context.Context, r modules.Reader, server *pggauge.Server) pggauge.Work {
	work, _ := server.ReadWork(ctx, r)
	if work.Kind == pggauge.Idle { // a replica looks ready while it recovers from the crash of a backend
		work, _ = server.ReadRecovery(ctx, r)
	}
	return work
}

// ReadWork returns the work of this host's server, or the zero value.
func ReadWork(ctx context.Context, o *runner.Observer, node rest.Node) (w Work) {
	if node.Up() {
		return w
	}
	server := newServer(o.View)
	w.Progress, _ = gauge.Sample(ctx, time.Second, func(ctx context.Context) (gauge.Reading, error) {
		work := readWork(ctx, o, server)
		w.kind, w.isFetching = work.Kind, w.isFetching || work.IsFetching
		return work.Reading, nil
	})
	if w.kind == pggauge.Idle {
		return Work{}
	}
	w.IsMeasured = w.Rate > 0 // a recovery moves by whole segments
	w.isOffline = w.kind != pggauge.Shutdown && (w.kind != pggauge.Recovery || member.Logs(o.View).Postmaster(ctx, o) == 0)
	w.suspended = server.FindSuspended(ctx, o)
	return w
}

// IsHiddenFromPatroni reports whether Patroni's state is still that from before the work, such as "stopped".
func (w Work) IsHiddenFromPatroni() bool { return w.isOffline && w.kind != pggauge.Copy }

// State returns the member's state for the status, or "" if Patroni's is as good.
func (w Work) State() string {
	switch {
	case w.kind == pggauge.Archiving:
		return "archiving"
	case w.kind == pggauge.Rewind, w.kind == pggauge.Recovery && !w.mayLackWAL():
		return "in " + w.What
	}
	return ""
}

// mayLackWAL reports whether nothing shows that a standby's recovery has WAL to go on with.
func (w Work) mayLackWAL() bool {
	return w.kind == pggauge.Recovery && w.Began.IsZero() && !w.isOffline && w.Total == 0 && w.Rate == 0 &&
		!w.isFetching && w.suspended == ""
}

// Findings returns the work as the cause of the member's absence.
func (w Work) Findings(host string) []runner.Finding {
	f := runner.Finding{
		Code:  fault.MemberRecovering,
		Layer: runner.LayerDatabase, Kind: runner.FaultCause, Broken: true, Settles: health.CatchUpTime,
	}
	doing, cure := "is recovering", "wait, and do not restart it, which would begin that work again"
	switch {
	case w.kind == pggauge.Idle, w.mayLackWAL():
		return nil
	case w.kind == pggauge.Copy:
		f = runner.Finding{Code: fault.ReplicaCopying, Layer: runner.LayerReplication, Kind: runner.FaultCause}
		doing = "is being copied"
	case w.kind == pggauge.Shutdown:
		f.Code = fault.MemberStopping
		doing, cure = "is shutting down", "wait, and do not kill it, after which it would need a crash recovery"
	}
	f = f.Cure("PostgreSQL of "+host+" "+doing, advice.Say(cmp.Or(w.suspended, cure)))
	if w.Unit == "" {
		return []runner.Finding{f.Explain("The %s is in progress.", w.What)}
	}
	return []runner.Finding{f.Explain("Progress of the %s.", w.Progress)}
}

// ReadBaseBackups returns the copies that this host's server sends. Only the sender knows their totals.
func ReadBaseBackups(ctx context.Context, o *runner.Observer, node rest.Node) (all []gauge.Progress) {
	const read = `SELECT pg_catalog.json_agg(c) FROM (SELECT pg_catalog.host(client_addr) AS address,
  backup_streamed AS done, backup_total AS total, backend_start AS began
  FROM pg_catalog.pg_stat_progress_basebackup b
  JOIN pg_catalog.pg_stat_replication r ON r.pid OPERATOR(pg_catalog.=) b.pid ORDER BY 1) c;
`
	if !slices.ContainsFunc(node.Senders, func(s rest.Sender) bool { return s.State == "backup" }) {
		return nil
	}
	var copies []struct {
		gauge.Reading

		Address string
	}
	_ = member.Server(o.View).Query(ctx, o, "postgres", read, nil, &copies) // other findings report a silent server
	for _, c := range copies {
		c.What, c.Unit = "copy to "+cmp.Or(c.Address, o.Host.Name), gauge.Bytes
		for p := range o.Each("postgres") {
			if p.Address.String() == c.Address {
				c.What = "copy to " + p.Name
			}
		}
		all = append(all, new(gauge.Meter).Add(c.Reading, time.Now()))
	}
	return all
}
