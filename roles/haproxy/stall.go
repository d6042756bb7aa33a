package haproxy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/stall"
	"github.com/pgrun/pgrun/runner"
)

// acceptTime is how long a working HAProxy may leave a connection in the kernel's queue.
const acceptTime = 500 * time.Millisecond

// addStallCheck ends the status early if HAProxy accepts no connections, since each of its requests would time out.
func (r *Role) addStallCheck(actions []runner.Action) []runner.Action {
	i := slices.IndexFunc(actions, func(a runner.Action) bool { return a.Name == runner.ActionStatus })
	show := actions[i].Show
	actions[i].Show = func(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
		if status.AddFindings(r.findStall(ctx, o)...); len(status.Findings) > 0 {
			return status, nil
		}
		return show(ctx, o)
	}
	return actions
}

func (r *Role) findStall(ctx context.Context, o *runner.Observer) []runner.Finding {
	return stall.Proxy{
		Title: "HAProxy", Unit: unit, User: "haproxy", HasWorker: true, Serves: runner.Writes | runner.Reads,
		Probe: func(ctx context.Context) error {
			_, err := r.fetchStats(ctx, o.Reader, "/;csv")
			return err
		},
		IsStuck: func(ctx context.Context) bool { return r.isEveryPortStuck(ctx, o) },
		AtLimit: func() runner.Finding {
			return describeGlobalLimit(ctx, o, "HAProxy is idle and accepts no new client on any port").
				Explain("HAProxy behaves like this at its global connection limit.")
		},
		Unseen: func() runner.Finding {
			f := runner.Finding{Code: fault.StateUnknown, Layer: runner.LayerClients, Kind: runner.FaultUnknown}
			return f.Cure("HAProxy's statistics page does not respond", advice.Say(
				fmt.Sprintf("look for a firewall rule or for idle connections on port %d", r.StatisticsPort))).
				Explain("HAProxy's state is unknown.")
		},
	}.Find(ctx, o)
}

// isEveryPortStuck connects to the clients' ports, and reports whether HAProxy accepts at none of them.
//
// Bounded: by acceptTime.
func (r *Role) isEveryPortStuck(ctx context.Context, o *runner.Observer) bool {
	open := slices.DeleteFunc(r.listListeners(o.View), func(l listener) bool {
		address := netip.AddrPortFrom(r.localAddress(), uint16(l.Port))
		_, err := o.Get(ctx, modules.Request{URL: "tcp://" + address.String(), Deadline: acceptTime})
		return errors.Is(err, syscall.ECONNREFUSED) // a standby cluster closes its port for writes
	})
	if err := modules.Pause(ctx, acceptTime); err != nil {
		return false
	}
	table := "/proc/net/tcp"
	if r.localAddress().Is6() {
		table += "6"
	}
	// The listening sockets come first, and the others may be very many.
	sockets, err := o.Query(ctx, modules.Command{Argv: []string{"head", "-c", "262144", table}})
	if err != nil {
		return false
	}
	return len(open) > 0 &&
		!slices.ContainsFunc(open, func(l listener) bool { return !hasBacklog(string(sockets.Stdout), l.Port) })
}

// hasBacklog reports whether the kernel's table of sockets shows connections to a port that nobody has accepted.
func hasBacklog(table string, port int) bool {
	const address, state, queues, listening = 1, 3, 4, "0A"
	for line := range strings.Lines(table) {
		f := strings.Fields(line)
		if len(f) > queues && f[state] == listening && strings.HasSuffix(f[address], fmt.Sprintf(":%04X", port)) &&
			!strings.HasSuffix(f[queues], ":00000000") {
			return true
		}
	}
	return false
}
