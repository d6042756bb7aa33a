package diagnosis

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/layout"
	"github.com/pgrun/pgrun/runner"
)

// AddNextCommands gives each fault whose advice has no command one that shows more. It changes faults, and returns it.
func AddNextCommands(faults []Fault, queried []string) []Fault {
	reached := slices.DeleteFunc(slices.Clone(queried), func(host string) bool {
		return slices.ContainsFunc(faults, func(f Fault) bool {
			return f.Cause.Finding.Layer == runner.LayerHost && slices.Contains(f.Hosts(), host)
		})
	})
	for i := range faults {
		f := &faults[i]
		next := f.chooseNextCommand(reached)
		addCommand(&f.Cause, next)
		for j := range f.Repeats {
			addCommand(&f.Repeats[j], next)
		}
	}
	return faults
}

func addCommand(e *runner.Event, next advice.Text) {
	if p := e.Problem(); !hasCommand(p.Text()) {
		*e = e.With(*p.Advise(next))
	}
}

// hasCommand does not count `pgrun status`, which would only repeat the fault.
func hasCommand(a advice.Text) bool {
	return slices.ContainsFunc(layout.ListSteps(a), func(s layout.Step) bool {
		return s.Command != "" && s.Command != "pgrun status"
	})
}

func (f Fault) chooseNextCommand(reached []string) advice.Text {
	e := f.Cause
	switch {
	case isDead(e):
		return advice.Say("see what has happened with ").Command("history")
	case isOnlySSH(e):
		return advice.Say("try again with ").Command("status", "-l", strings.Join(f.Hosts(), ","))
	case isLink(e) && !slices.Contains(reached, e.Finding.Link.To):
		return advice.Say("query that host with ").Command("status", "-l", e.Finding.Link.To)
	case codes(fault.ReplicaCopying, fault.ReplicaCatchingUp, fault.MemberRecovering).has(e):
		return advice.Say("follow the progress with ").Command("status", "--watch")
	}
	hosts := lists.FlatMap(append([]runner.Event{e}, f.Repeats...), suspectsOf)
	hosts = slices.DeleteFunc(slices.Clone(reached), func(host string) bool { return !slices.Contains(hosts, host) })
	args := []string{"logs", "-l", cmp.Or(strings.Join(hosts, ","), e.Host)}
	if services := chooseLogs(e); services != "" {
		args = append(args, "--service", services)
	}
	return advice.Say("read the logs with ").Command(args...)
}

// chooseLogs returns the services of `pgrun logs` that may explain a fault, or "" for all.
func chooseLogs(e runner.Event) string {
	switch {
	case e.Finding.Code == fault.EtcdUnreachable:
		return "etcd,patroni"
	case e.Finding.Code == fault.BalancerNoPrimary:
		return "haproxy,patroni"
	case brokenDisk().with(fault.DiskStalled).has(e):
		return "kernel,system"
	case e.Role == roleKeepalived, e.Role == rolePacemaker, e.Finding.Code == fault.VirtualIPConflict:
		return "vip"
	case e.Role == rolePatroni:
		return "postgres,patroni"
	case slices.Contains([]string{roleEtcd, roleHAProxy, rolePgBouncer, rolePgBackRest}, e.Role):
		return e.Role
	}
	return ""
}
