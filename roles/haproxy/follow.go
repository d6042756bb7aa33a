package haproxy

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/verbs/balancer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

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
	return strings.Join(append(commands, fmt.Sprintf("set server %s/%s health up", writes, leader), "show servers state "+writes), "; ")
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
