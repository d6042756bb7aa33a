package virtual

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

const (
	// drainTimeout is how long sessions get to end by themselves. A client that is held sends its SYN again after 1, 3 and
	// 7 s, so the addresses should have moved within 3 s.
	drainTimeout = 1500 * time.Millisecond
	// finishTimeout is how long the transactions of the remaining pooled sessions get.
	finishTimeout = 2 * time.Second
	holdTable     = "inet pgrun_handover"
)

// Evacuate moves the virtual IPs to another balancer, if this one holds them.
//
// A TCP connection cannot move along. So new ones are held meanwhile, by dropping their SYN, which the client then
// repeats to the other balancer. Sessions that do not end by themselves are closed before the move: afterwards nothing
// could tell a client that waits for a result.
func Evacuate(ctx context.Context, t *runner.Target) error {
	published, _ := Of(t.Host)
	holds, err := published.Holds(ctx, t)
	if err != nil {
		return err
	}
	if !holds || len(Others(t.View)) == 0 {
		return nil
	}
	t.Plan(3*time.Second, "another balancer takes %s; new connections wait, and open sessions are closed", published)
	// One step, which always runs to its end: an interrupted run leaves no service stopped.
	return t.Ensure(ctx, tools.Nftables(),
		modules.Always("hand over the virtual IPs", modules.Change{
			Label:   modules.Verb("move").Of(published.String() + " to another balancer"),
			Summary: "another balancer takes " + published.String(),
			Apply:   func(ctx context.Context, h modules.Host) error { return published.drainAndMove(ctx, h, t) },
		}))
}

func (t Told) drainAndMove(ctx context.Context, h modules.Host, target *runner.Target) (err error) {
	if err := runNft(ctx, h, t.renderHold()); err != nil {
		return fmt.Errorf("cannot hold new connections: %w", err)
	}
	defer func() { err = errors.Join(err, runNft(context.WithoutCancel(ctx), h, "delete table "+holdTable+"\n")) }()
	open, err := t.awaitDrained(ctx, h)
	if err != nil {
		return err
	}
	var stopped proxies
	if open > 0 {
		stopped = listProxies(target.Host)
		defer func() { err = errors.Join(err, stopped.start(context.WithoutCancel(ctx), h)) }()
		if err := stopped.stop(ctx, h); err != nil {
			return err
		}
	}
	if err := t.withHandover(ctx, h, Others(target.View), stopped.start); err != nil {
		return err
	}
	target.ReportValues(fmt.Sprintf("handed over %s; client sessions closed: %d", t, open), 0,
		values.Figure("sessions_closed", open))
	return nil
}

func runNft(ctx context.Context, h modules.Host, script string) error {
	_, err := h.Exec(ctx, modules.Command{Argv: []string{"nft", "-f", "-"}, Stdin: []byte(script)})
	return err
}

// renderHold returns rules that drop new connections to the addresses. They expire, in case the worker is killed.
func (t Told) renderHold() string {
	var sets, rules string
	for i, address := range t.Addresses {
		family, kind := "ip", "ipv4_addr"
		if address.Is6() {
			family, kind = "ip6", "ipv6_addr"
		}
		sets += fmt.Sprintf("set held%d { type %s; flags timeout; elements = { %s timeout %.0fs }; }\n", i, kind, address,
			platform.HoldLimit.Seconds())
		rules += fmt.Sprintf("%s daddr @held%d tcp dport != %d tcp flags & (syn | ack) == syn drop\n", family, i, t.Page)
	}
	return fmt.Sprintf("table %s\ndelete table %[1]s\ntable %[1]s {\n%schain hold {\n"+
		"type filter hook prerouting priority -300;\n%s}\n}\n", holdTable, sets, rules)
}

// awaitDrained returns the number of connections to the addresses that are still open after drainTimeout.
//
// Bounded: on purpose, since a session may last for ever.
func (t Told) awaitDrained(ctx context.Context, h modules.Host) (int, error) {
	var sources []string
	for _, address := range t.Addresses {
		if address.Is6() {
			sources = append(sources, "src ["+address.String()+"]")
		} else {
			sources = append(sources, "src "+address.String())
		}
	}
	filter := fmt.Sprintf("sport != :%d and ( %s )", t.Page, strings.Join(sources, " or "))
	argv := []string{"ss", "--no-header", "--tcp", "--numeric", "state", "established", "state", "syn-recv", filter}
	for end := time.Now().Add(drainTimeout); ; {
		result, err := h.Exec(ctx, modules.Command{Argv: argv})
		if err != nil {
			return 0, err
		}
		if open := strings.Count(string(result.Stdout), "\n"); open == 0 || time.Now().After(end) {
			return open, nil
		}
		if err := modules.Pause(ctx, 50*time.Millisecond); err != nil {
			return 0, err
		}
	}
}

// proxies are the units that serve clients on a balancer.
type proxies struct{ poolers, others []string }

func listProxies(host runner.Peer) (p proxies) {
	for _, c := range host.Claims {
		switch {
		case c.Holds:
			p.poolers = append(p.poolers, c.Units...)
		case slices.ContainsFunc(c.Doors, func(d runner.Door) bool { return d.Purpose == runner.DoorWrites }):
			p.others = append(p.others, c.Units...)
		}
	}
	return p
}

// stop closes all sessions. A pooler that is asked to stop lets running transactions finish.
func (p proxies) stop(ctx context.Context, h modules.Host) error {
	bounded, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	if err := runSystemctl(bounded, h, p.poolers, "stop"); err != nil {
		_ = runSystemctl(ctx, h, p.poolers, "kill", "--signal=KILL") // it fails for those that have stopped
	}
	return runSystemctl(ctx, h, p.others, "stop")
}

func (p proxies) start(ctx context.Context, h modules.Host) error {
	return runSystemctl(ctx, h, slices.Concat(p.others, p.poolers), "start")
}

// runSystemctl acts on all units at once.
func runSystemctl(ctx context.Context, h modules.Host, units []string, args ...string) error {
	if len(units) == 0 {
		return nil
	}
	_, err := h.Exec(ctx, modules.Command{Argv: slices.Concat([]string{"systemctl"}, args, units)})
	return err
}
