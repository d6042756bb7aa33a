// Package drillkit has the variables and steps with which roles take part in a drill.
package drillkit

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// What a drill can kill.
const (
	Leader   = "leader"
	Host     = "host" // the leader's, which also goes silent
	Replica  = "replica"
	Balancer = "balancer"
	Etcd     = "etcd"
)

// killVariable is the variable that names the component to kill.
const killVariable = "kill"

// Absence is how long a drill keeps etcd or a balancer down, so that the others have to take over. It is longer than
// any takeover.
const Absence = 20 * time.Second

// Killed returns the component that this run's drill kills, or "" if the run is not a drill.
func Killed(o *runner.Observer) string { return o.Given[killVariable] }

// DrillVariables returns the variables of all actions that take part in a drill. None of these actions kills anything
// without consent.
func DrillVariables() []runner.Variable {
	return []runner.Variable{
		{Name: killVariable, Form: "leader|host|replica|balancer|etcd",
			What: "leader, host (the leader's), replica, balancer or etcd", Required: true, Valid: validKilled},
		runner.Consent(),
	}
}

func validKilled(v *runner.View, what string) error {
	all := []string{Leader, Host, Replica, Balancer, Etcd}
	databases := v.Group("postgres")
	switch {
	case !slices.Contains(all, what):
		return fmt.Errorf("%q is not something that a drill can kill%s", what, spelling.DidYouMean(what, all))
	case what == Balancer && len(v.Group("balancers")) == 0:
		return fmt.Errorf("the cluster %s has no balancer", v.Cluster)
	case len(databases) < 2 && (what == Leader || what == Host || what == Replica):
		return fmt.Errorf("the cluster %s has one database host: no other could take over", v.Cluster)
	case what == Balancer && !slices.ContainsFunc(databases, func(p runner.Peer) bool { return !p.In("balancers") }):
		return fmt.Errorf("every database host of %s is a balancer too, "+
			"but the drill must send its test writes from a database host that is not a balancer",
			v.Cluster)
	}
	return nil
}

// Crash kills all processes of a unit at once, to simulate a crash. If a nonzero duration is given, the unit stays down
// for that long. A timer on the host then starts the unit, even if pgrun has died.
func Crash(title, unit string, away time.Duration) modules.Module {
	summary := "to simulate a crash; systemd starts it again"
	if away > 0 {
		summary = fmt.Sprintf("to simulate a crash; the host starts it again after %s", away)
	}
	return modules.Always("kill "+title, modules.Change{
		Label:   modules.Verb("kill").Of(title).Because(summary),
		Summary: summary, Deadline: time.Minute,
		Apply: func(ctx context.Context, h modules.Host) error {
			if err := startLater(ctx, h, unit, cmp.Or(away, Absence)); err != nil {
				return err
			}
			kill := modules.Command{Argv: []string{"systemctl", "kill", "--signal=KILL", unit}}
			if _, err := h.Exec(ctx, kill); err != nil || away == 0 {
				return err
			}
			return h.Job(ctx, unit, "stop")
		},
	})
}

// Suspend stops a unit in order. A timer on the host starts it again, even if pgrun has died.
func Suspend(title, unit string, away time.Duration) modules.Module {
	summary := fmt.Sprintf("the host starts it again after %s", away)
	return modules.Always("stop "+title, modules.Change{
		Label:   modules.Verb("stop").Of(title).Because(summary),
		Summary: summary, Deadline: time.Minute,
		Apply: func(ctx context.Context, h modules.Host) error {
			if err := startLater(ctx, h, unit, away); err != nil {
				return err
			}
			return h.Job(ctx, unit, "stop")
		},
	})
}

// TimerOf is the name of the timer that starts a unit after a drill.
func TimerOf(unit string) string { return "pgrun-drill-" + strings.TrimSuffix(unit, ".service") }

func startLater(ctx context.Context, h modules.Host, unit string, after time.Duration) error {
	return UndoLater(ctx, h, unit, after, "systemctl", "start", "--no-block", unit)
}

// UndoLater starts a timer that runs the command that ends a drill's fault. subject is a unit, or a name for the fault.
// A reboot removes the timer.
func UndoLater(ctx context.Context, h modules.Host, subject string, after time.Duration, argv ...string) error {
	name := TimerOf(subject)
	if earlier, err := h.Unit(ctx, name+".timer"); err != nil {
		return err
	} else if earlier.Running() {
		if err := h.Job(ctx, name+".timer", "stop"); err != nil {
			return err
		}
	}
	_, err := h.Exec(ctx, modules.Command{Argv: append([]string{
		"systemd-run", "--quiet", "--collect", "--unit=" + name, "--description=End of a drill: " + subject,
		"--on-active=" + strconv.Itoa(int(after.Seconds())), "--timer-property=AccuracySec=100ms",
	}, argv...)})
	if err != nil {
		return fmt.Errorf("nothing was killed: cannot start the timer that ends the drill if this run dies: %w", err)
	}
	return nil
}
