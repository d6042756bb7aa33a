package command

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

const (
	// healthInterval, with the timer's own, leaves at least one report in each five minutes of an alarm.
	healthInterval = 90 * time.Second
	healthTimeout  = time.Minute

	// markHealth is appended to instance.record to form the path of a marker file, which is written with each report.
	markHealth = ".health"
)

// logHealth logs the faults that this instance sees, or that it sees none. loadErr is why there is no snapshot.
func (i *instance) logHealth(ctx context.Context, snap snapshot, loadErr error) {
	if info, err := os.Stat(i.record + markHealth); err == nil && time.Since(info.ModTime()).Abs() < healthInterval {
		return
	}
	_ = writeMarker(i.record+markHealth, "") // without it, the next report only comes sooner
	hostname, _ := os.Hostname()             // examples/aws sets it to the name in the inventory
	line := runner.Event{Event: platform.EventHealth, Host: cmp.Or(i.name, hostname)}
	faults := i.findFaults(ctx, snap, loadErr)
	if line.OK = new(len(faults) == 0); *line.OK {
		i.log.Event(line)
	}
	for _, e := range faults {
		line.Role, line.Why, line.Finding = e.Role, e.Why, e.Finding
		line.Finding.Query = "" // it may hold users' data, and the log leaves the host
		i.log.Event(line)
	}
}

// findFaults returns one event for each cause. Whatever prevents the check is a fault too.
func (i *instance) findFaults(ctx context.Context, snap snapshot, loadErr error) []runner.Event {
	switch {
	case loadErr != nil:
		return []runner.Event{newUnknownHealth(loadErr.Error())}
	case snap.missing != "":
		return []runner.Event{newUnknownHealth(snap.missing)}
	}
	faults, err := i.runLocalStatus(ctx, snap.inventory)
	if err != nil {
		faults = []runner.Event{newUnknownHealth(err.Error())}
	}
	return append(findStoppedInstances(snap.inventory), faults...)
}

func newUnknownHealth(why string) runner.Event {
	return diagnosis.NewEvent("", runner.Finding{Code: fault.StateUnknown}.
		Cure("the cluster's health cannot be checked", advice.Run("status")).Explain("%s", why))
}

// findStoppedInstances asks EC2's list, because a local status does not see every host: no service needs a balancer.
func findStoppedInstances(inv *inventory.Inventory) []runner.Event {
	stopped := lists.Filter(inv.Hosts, func(h *inventory.Host) bool {
		return h.Instance != nil && !slices.Contains([]string{"pending", "running"}, h.Instance.State)
	})
	return lists.Map(stopped, func(h *inventory.Host) runner.Event {
		return diagnosis.NewEvent(h.Name, runner.Finding{Code: fault.InstanceStopped, Object: h.Name}.
			Cure(h.Name+" is not running", advice.Say("start the instance, or replace it")).
			Explain("EC2 reports the instance %s in %s as %s.", h.Instance.ID, h.Instance.Region, h.Instance.State))
	})
}

// runLocalStatus returns the causes that `pgrun status --local` would show.
func (i *instance) runLocalStatus(ctx context.Context, inv *inventory.Inventory) ([]runner.Event, error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	problems := &config.Problems{}
	inv.Files.CheckTrust(config.NewTrust(), func(string) bool { return false }, problems)
	plan, err := control.Prepare(ctx, control.Options{
		Self: i.self, Registry: i.registry, Problems: problems, Inventory: inv,
		Playbook: newStatusPlaybook(runner.ActionStatus),
		Check:    true, Shows: true, Local: true, As: i.name, Patience: control.PatiencePushed,
	})
	if err != nil {
		return nil, err
	}
	var events []runner.Event
	control.Run(ctx, plan, control.Operator{Report: func(e runner.Event) { events = append(events, e) }})
	records := lists.Filter(events, func(e runner.Event) bool { return e.Event == runner.EventRecord })
	faults, _ := diagnosis.Diagnose(records, diagnosis.Order(events, plan.Hosts), plan.Hosts)
	if len(faults) == 0 {
		return nil, ctx.Err()
	}
	return lists.Map(faults, func(f diagnosis.Fault) runner.Event { return f.Cause }), nil
}
