package haproxy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// patroniDeadline is short: members are asked one after the other, so one that does
// not answer may hold up the others for a moment only.
const patroniDeadline = 2 * time.Second

// patroniOf returns the REST API of a member.
func patroniOf(p runner.Peer) rest.API {
	api := rest.Of(p)
	api.Deadline = patroniDeadline
	return api
}

// refuseLeader refuses to wait for a writer where none can come: somebody took
// the leader out of this balancer, or the inventory does not have it.
func refuseLeader(ctx context.Context, r modules.Reader, v *runner.View, states []state) error {
	var known []string
	for _, p := range v.Group("postgres") {
		known = append(known, p.Name)
	}
	for _, p := range v.Group("postgres") {
		c, err := patroniOf(p).Cluster(ctx, r)
		leader := c.Leader()
		switch {
		case err != nil || leader == "":
		case slices.Contains(known, leader):
			return refuseAside(ctx, r, states, leader, v.Host.Name)
		default:
			return runner.Refusing("%s leads and is not in the inventory", naming.Shown(leader)).
				Because("the writes port leads to no server").
				Next("bring %s back into the group postgres", naming.Shown(leader)).
				Next("or take it out of the cluster: %s", naming.Removal(naming.Handle(leader)))
		}
	}
	return nil
}

// aside reports whether somebody took the server out at HAProxy's socket:
// HAProxy does not do so by itself, and does not check a server in MAINT.
func (s state) aside() bool {
	return s.status == "MAINT" || s.status == "DRAIN" || strings.HasPrefix(s.status, "DRAIN ")
}

// warnOfAside names the servers that somebody took out of any port. They may stay
// so: it is for the operator to say when the work on them is done.
func (r *Role) warnOfAside(ctx context.Context, t *runner.Target) {
	if list, err := r.aside(ctx, t.Observer); err == nil && len(list) > 0 { // a step before this one has told of an error
		t.Warn("%s", list[0])
	}
}

// aside says which servers somebody took out of any port.
func (r *Role) aside(ctx context.Context, o *runner.Observer) ([]string, error) {
	text, err := r.ask(ctx, o.Reader, "/;csv")
	if err != nil {
		return nil, err
	}
	lines, err := statisticsLines(text)
	if err != nil {
		return nil, err
	}
	var told, names []string
	for _, l := range lines {
		if !l.aside() || strings.Contains(l.server, ":") { // that one only follows another
			continue
		}
		names = append(names, l.proxy+"/"+l.server)
		told = append(told, fmt.Sprintf("%s/%s (%s)", l.proxy, l.server, l.status))
	}
	if len(told) == 0 {
		return nil, nil
	}
	return []string{fmt.Sprintf("on %s somebody took %s out of service at HAProxy's socket, "+
		"so no client gets there. A reload does not change that. To end it, run there as root: `%s`",
		o.Host.Name, strings.Join(told, ", "), giveBack(ctx, o.Reader, names...))}, nil
}

func refuseAside(ctx context.Context, r modules.Reader, states []state, leader, host string) error {
	for _, s := range states {
		if s.server == leader && s.aside() {
			return runner.Refusing("%s leads, and somebody took it out of the writes port at HAProxy's socket on %s (%s)",
				leader, host, s.status).
				Because("no client can write there").
				Next("run there as root: `%s`", giveBack(ctx, r, writes+"/"+leader))
		}
	}
	return nil
}

// giveBack is the command that ends MAINT and DRAIN. Not every host has socat.
func giveBack(ctx context.Context, r modules.Reader, names ...string) string {
	var commands []string
	for _, name := range names {
		commands = append(commands, "set server "+name+" state ready")
	}
	return strings.Join(program.ArgvNow(ctx, r, balancer.Command(), socketPath, `"`+strings.Join(commands, "; ")+`"`), " ")
}

// following is how long to wait for a new leader to take writes.
const following = 25 * time.Second

// Follow has HAProxy send writes to the new leader as soon as that takes them. HAProxy's own
// checks would find the leader a second or two later.
func Follow(ctx context.Context, h modules.Host, v *runner.View) error {
	ctx, cancel := context.WithTimeoutCause(ctx, following, fmt.Errorf("no server takes writes after %s", following))
	defer cancel()
	atSocket := program.ArgvNow(ctx, h, balancer.Command(), socketPath)
	leader, err := primary(ctx, h, v)
	if err != nil {
		return err
	}
	return modules.Wait(ctx, h, modules.Until{
		Name: "HAProxy sends writes to the leader", Deadline: following, Every: 200 * time.Millisecond,
		Met: func(ctx context.Context, _ modules.Reader) (string, error) {
			result, err := h.Exec(ctx, modules.Command{Argv: append(atSocket, lead(v, leader))})
			if err != nil {
				return "", err
			}
			return elsewhere(string(result.Stdout), leader), nil
		},
	})
}

// primary waits for the member that takes writes. Clients wait too, so no member is kept
// waiting for the answer of another: the former leader is busy.
func primary(ctx context.Context, r modules.Reader, v *runner.View) (string, error) {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	members := v.Group("postgres")
	leads := make(chan string, len(members))
	for _, p := range members {
		go func() {
			for asking.Err() == nil {
				if patroniOf(p).TakesWrites(asking, r) {
					leads <- p.Name
					return
				}
				_ = modules.Pause(asking, 50*time.Millisecond) // the loop itself sees the end
			}
		}()
	}
	select {
	case name := <-leads:
		return name, nil
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// lead returns the commands that make the leader the only server of the writes port, and
// then list the port's servers.
func lead(v *runner.View, leader string) string {
	var commands []string
	for _, p := range v.Group("postgres") {
		if p.Name != leader {
			commands = append(commands, fmt.Sprintf("set server %s/%s health down", writes, p.Name))
		}
	}
	return strings.Join(append(commands, fmt.Sprintf("set server %s/%s health up", writes, leader),
		"show servers state "+writes), "; ")
}

// elsewhere returns "" when the leader is the only server that is up.
func elsewhere(state, leader string) string {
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
	return fmt.Sprintf("%s leads, but HAProxy sends writes to: %s", leader, cmp.Or(strings.Join(list, ", "), "no server"))
}
