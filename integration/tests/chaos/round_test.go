//go:build integration

package chaos

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// runTimeout is for a run that hangs: every fault is healed long before.
const runTimeout = 8 * time.Minute

// round is one operation and one fault. The hosts have the roles that they had before.
type round struct {
	*cluster
	plan
	t               *testing.T
	began           time.Time
	clients         *clients
	leader, replica *lab.Host
	hosts           map[victimRole]*lab.Host
	firstExit       int // of the run that the fault struck
	advised         int // how many advised commands were run
}

func (r *round) logf(format string, args ...any) {
	r.t.Helper()
	r.t.Logf(time.Now().Format("15:04:05.0 ")+format, args...)
}

func (r *round) play() {
	r.clients = startClients(r.t, r.cluster)
	r.logf("%s; %s, for %s", r.operation.name, r.describeFault(), r.duration)
	// A run may end before its event, or have stopped the service that was to be struck. Then an earlier event is tried.
	for event := r.event; ; {
		r.assignRoles()
		args := r.operation.prepare(r)
		result, points, struck := r.runWithFault(event, args)
		r.firstExit = result.Code
		if !struck {
			result.Want(r.t, 0)
		}
		if result.Code != 0 {
			r.repeatUntilDone(r.operation.isObsolete, args...)
		}
		if r.operation.then != "" {
			r.repeatUntilDone(nil, r.operation.then)
		}
		if struck {
			break
		}
		if event == 0 && r.delay == 0 {
			r.t.Fatal("the fault found nothing to strike during the whole run")
		}
		event, r.delay = min(event, points)/2, 0
	}
	r.checkOutcome()
	if r.operation.verify != nil {
		r.operation.verify(r)
	}
}

func (r *round) assignRoles() {
	r.AwaitSyncReplica(r.t, "quorum_standby")
	r.began, r.leader = time.Now(), r.Leader(r.t)
	replicas := slices.DeleteFunc(r.Databases(), func(h *lab.Host) bool { return h == r.leader })
	r.replica = replicas[0]
	balancers := r.Balancers()
	if harness.Exec(r.t, balancers[0], "ip", "-brief", "address", "show", "to", r.Entry().String()) == "" {
		slices.Reverse(balancers)
	}
	r.hosts = map[victimRole]*lab.Host{
		theLeader: r.leader, theReplica: r.replica, otherReplica: replicas[1],
		theBalancer: balancers[0], otherBalancer: balancers[1],
	}
	r.logf("leader %s, replica %s, virtual IP on %s", r.leader.Name, r.replica.Name, balancers[0].Name)
}

// nameStrikePoint names the beginning of a play or an action, or a step that has made a change, and returns "" for
// other events: those of slow steps would make a seed depend on the machine's load. A name counts once, so that checks
// on all hosts and groups do not outweigh the changes.
func nameStrikePoint(e harness.Event) string {
	play, _, _ := strings.Cut(e.Play, ",")
	beginsAction := e.Event == "start" && e.Step == e.Action
	switch {
	case e.Event == "play":
		return play + " begins"
	case beginsAction && e.Why == "asked for":
		return play + ": " + e.Action + " begins"
	case beginsAction:
		return play + ": " + e.Action + " begins on " + e.Host
	case e.Event == "step" && e.State == "changed":
		return play + ": " + e.Step + " ends on " + e.Host
	}
	return ""
}

// runWithFault returns when the run has ended and the fault is healed.
func (r *round) runWithFault(event int, args []string) (result harness.Result, points int, struck bool) {
	ctx, cancel := context.WithTimeout(r.t.Context(), runTimeout)
	defer cancel()
	p := harness.Prepare(ctx, r.t, append(slices.Clone(args), "-i", r.Inventory(), "--output", "json")...)
	due, seen := make(chan struct{}), map[string]bool{}
	p.Cmd.Stdout = io.MultiWriter(p.Cmd.Stdout, &harness.EventWriter{Do: func(e harness.Event) {
		name := nameStrikePoint(e)
		if name == "" || seen[name] {
			return
		}
		seen[name] = true
		r.logf("  event %d: %s", points, name)
		if points++; points == event+1 {
			close(due)
		}
	}})
	p.Start(r.t)
	s := scene{cluster: r.cluster, victim: r.hosts[r.victim], controller: p.Cmd.Process}
	s.peer = r.listOthers(s.victim)[r.peer]
	running, endRun := context.WithCancel(ctx)
	defer endRun()
	healed := make(chan bool, 1)
	go func() {
		select {
		case <-due:
			healed <- pause(running, r.delay) && r.strike(running, s)
		case <-running.Done():
			healed <- false
		}
	}()
	result = p.Wait(r.t)
	timedOut := ctx.Err() != nil
	endRun()
	r.logResult(args, result)
	struck = <-healed
	if timedOut {
		r.t.Fatalf("the run did not end within %s", runTimeout)
	}
	return result, points, struck
}

// strike injects the fault as soon as it can while the run lasts, and heals it after its duration.
func (r *round) strike(running context.Context, s scene) (struck bool) {
	ctx := context.WithoutCancel(running)
	heal, err := r.fault.inject(ctx, s)
	for err != nil {
		if !pause(running, 300*time.Millisecond) {
			r.logf("nothing to strike: %v", err)
			return false
		}
		if r.fault.hosts == onWorker { // the operation leaves this host out
			r.victim = r.victim.next()
			s.victim = r.hosts[r.victim]
		}
		heal, err = r.fault.inject(ctx, s)
	}
	if s.victim == nil {
		r.logf("FAULT: %s", r.fault.name)
	} else {
		r.logf("FAULT: %s: %s (peer: %s)", s.victim.Name, r.fault.name, s.peer.Name)
	}
	if heal == nil {
		return true
	}
	pause(ctx, r.duration)
	healing, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for err = heal(healing); err != nil && pause(healing, time.Second); {
		err = heal(healing)
	}
	if err != nil {
		r.t.Errorf("cannot heal the fault: %v", err)
	}
	r.logf("HEALED")
	return true
}
