package haproxy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

// patroniTimeout is short because members are queried sequentially, so an unreachable one delays the rest.
const patroniTimeout = 2 * time.Second

// patroniOf returns the REST API of a member.
func patroniOf(p runner.Peer) rest.API {
	api := rest.Of(p)
	api.Deadline = patroniTimeout
	return api
}

// checkLeaderRoutable fails if HAProxy cannot route to the leader, because the leader is disabled on this balancer or
// is missing from the inventory.
func checkLeaderRoutable(ctx context.Context, r modules.Reader, v *runner.View, states []serverState) error {
	known := lists.Map(v.Group("postgres"), func(p runner.Peer) string { return p.Name })
	for _, p := range v.Group("postgres") {
		c, err := patroniOf(p).Cluster(ctx, r)
		leader := c.Leader()
		switch {
		case err != nil || leader == "":
		case slices.Contains(known, leader):
			class := noWriterFault(v)
			class.Code = fault.BackendDisabled
			return class.Wrap(refuseDisabledLeader(ctx, r, states, leader, v.Host.Name))
		default:
			return runner.Refusing("%s is the leader, but is not in the inventory", naming.Shown(leader)).
				Because("HAProxy has no server to send writes to").
				Next("bring %s back into the group postgres", naming.Shown(leader)).
				Next("or take it out of the cluster: %s", naming.Removal(naming.Handle(leader)))
		}
	}
	return nil
}

// isDisabled reports whether an operator set the server to MAINT or DRAIN through HAProxy's admin socket.
func (s serverState) isDisabled() bool {
	// HAProxy never sets these states itself, and does not check a server in MAINT.
	return s.status == "MAINT" || s.status == "DRAIN" || strings.HasPrefix(s.status, "DRAIN ")
}

// warnDisabled warns about servers that an operator disabled on any port. They stay disabled: the operator decides when
// the maintenance is over.
func (r *Role) warnDisabled(ctx context.Context, t *runner.Target) {
	// an earlier step has already reported any error
	if list, err := r.disabledFaults(ctx, t.Observer); err == nil && len(list) > 0 {
		t.Warn("%s", list[0])
	}
}

// disabledFaults reports the servers that an operator disabled on any port.
func (r *Role) disabledFaults(ctx context.Context, o *runner.Observer) ([]runner.Finding, error) {
	text, err := r.fetchStats(ctx, o.Reader, "/;csv")
	if err != nil {
		return nil, err
	}
	lines, err := statisticsLines(text)
	if err != nil {
		return nil, err
	}
	var entries, names []string
	for _, l := range lines {
		if !l.isDisabled() || strings.Contains(l.server, ":") { // such an entry only tracks another server
			continue
		}
		names = append(names, l.proxy+"/"+l.server)
		entries = append(entries, fmt.Sprintf("%s/%s (%s)", l.proxy, l.server, l.status))
	}
	if len(entries) == 0 {
		return nil, nil
	}
	what := fmt.Sprintf("somebody took %s out of service", strings.Join(entries, ", "))
	cure := advice.Say("to re-enable them, ").RunOn(o.Host.Name, "sudo "+enableCommand(ctx, o.Reader, names...))
	return []runner.Finding{runner.Finding{Code: fault.BackendDisabled}.Cure(what, cure).Explain(
		"This was done at HAProxy's socket on %s. Those servers get no clients, even after a reload.", o.Host.Name)}, nil
}

func refuseDisabledLeader(ctx context.Context, r modules.Reader, states []serverState, leader, host string) error {
	for _, s := range states {
		if s.server == leader && s.isDisabled() {
			return runner.Refusing("%s is the leader, but it was disabled for writes through HAProxy's admin socket on %s (%s)",
				leader, host, s.status).
				Because("no client can write through that balancer").
				Next("%s", advice.RunOn(host, "sudo "+enableCommand(ctx, r, writes+"/"+leader)))
		}
	}
	return nil
}

// enableCommand returns the command that ends MAINT and DRAIN. It uses pgrun's helper, since not every host has socat.
func enableCommand(ctx context.Context, r modules.Reader, names ...string) string {
	commands := lists.Map(names, func(name string) string { return "set server " + name + " state ready" })
	return formatSocketCommand(ctx, r, strings.Join(commands, "; "))
}

// formatSocketCommand returns the shell command that sends a line to HAProxy's socket.
func formatSocketCommand(ctx context.Context, r modules.Reader, line string) string {
	return strings.Join(program.ArgvNow(ctx, r, balancer.Command(), socketPath, `"`+line+`"`), " ")
}

// followTimeout is how long to wait for a new leader to accept writes.
const followTimeout = 25 * time.Second

// Follow makes HAProxy route writes to the new leader as soon as the leader accepts them. HAProxy's own health checks
// would take up to two seconds longer.
//
// Bounded: it is a shortcut. After its timeout, HAProxy's health checks find the leader.
func Follow(ctx context.Context, h modules.Host, v *runner.View) error {
	ctx, cancel := context.WithTimeoutCause(ctx, followTimeout, fmt.Errorf("no server accepts writes after %s",
		followTimeout))
	defer cancel()
	atSocket := program.ArgvNow(ctx, h, balancer.Command(), socketPath)
	leader, err := waitForPrimary(ctx, h, v)
	if err != nil {
		return err
	}
	return modules.Wait(ctx, h, modules.Until{
		Name: "HAProxy sends writes to the leader", Deadline: followTimeout, Every: 200 * time.Millisecond,
		Met: func(ctx context.Context, _ modules.Reader) (string, error) {
			result, err := h.Exec(ctx, modules.Command{Argv: append(atSocket, routeCommands(v, leader))})
			if err != nil {
				return "", err
			}
			return explainMisrouting(string(result.Stdout), leader), nil
		},
	})
}

// waitForPrimary returns the first member that accepts writes. Clients are waiting, so it polls all members
// concurrently: the former leader is busy and may respond slowly. While one member holds the leader lock, it polls the
// others seldom. Each request then makes their Patroni log in to PostgreSQL, while the first commit waits for them.
//
// Bounded: by the caller's timeout.
func waitForPrimary(ctx context.Context, r modules.Reader, v *runner.View) (string, error) {
	polling, cancel := context.WithCancel(ctx)
	defer cancel()
	members := v.Group("postgres")
	found := make(chan string, len(members))
	const interval, maxSkipped = 50 * time.Millisecond, 10
	var holder atomic.Pointer[string]
	for _, p := range members {
		go func() {
			for round := 0; polling.Err() == nil; round++ {
				pause := interval
				if name := holder.Load(); name == nil || *name == p.Name || round%maxSkipped == 0 {
					switch hasLock, isPrimary := patroniOf(p).ReadPromotion(polling, r); {
					case isPrimary:
						found <- p.Name
						return
					case hasLock:
						holder.Store(&p.Name)
						pause /= 2
					}
				}
				_ = modules.Pause(polling, pause) // the loop condition handles cancellation
			}
		}()
	}
	select {
	case name := <-found:
		return name, nil
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// routeCommands returns the admin socket commands that make HAProxy send all writes to the leader. The last command
// prints the resulting server states.
func routeCommands(v *runner.View, leader string) string {
	// The next check of the writes port would undo a state that the backend primary-NAME does not have.
	commands := []string{fmt.Sprintf("set server %s%s/%[2]s health up", primaryPrefix, leader)}
	for _, p := range v.Group("postgres") {
		if p.Name != leader {
			commands = append(commands, fmt.Sprintf("set server %s%s/%[2]s health down", primaryPrefix, p.Name),
				fmt.Sprintf("set server %s/%s health down", writes, p.Name))
		}
	}
	commands = append(commands, fmt.Sprintf("set server %s/%s health up", writes, leader))
	if pooling.MaxWait(v) > 0 {
		// Until its next check, the pooler's backend would try the former leader, and pause before the next attempt.
		commands = append(commands, fmt.Sprintf("set server pooled-checks/%s health up", leader))
	}
	return strings.Join(append(commands, "show servers state "+writes), "; ")
}

// explainMisrouting returns where HAProxy sends writes, or "" if the leader is the only server that is up.
func explainMisrouting(state, leader string) string {
	const name, operational, up = 3, 5, "2"
	var list []string
	for line := range strings.Lines(state) {
		if fields := strings.Fields(line); len(fields) > operational && fields[1] == writes && fields[operational] == up {
			list = append(list, fields[name])
		}
	}
	if len(list) == 1 && list[0] == leader {
		return ""
	}
	return fmt.Sprintf("%s is the leader, but HAProxy sends writes to: %s", leader, cmp.Or(strings.Join(list, ", "),
		"no server"))
}
