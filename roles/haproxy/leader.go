package haproxy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/verbs/balancer"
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
