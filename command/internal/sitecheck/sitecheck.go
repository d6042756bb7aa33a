// Package sitecheck adds what `site.yml --check` finds on a host to the faults that `pgrun status` cannot explain.
package sitecheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// Check runs site.yml in check mode on some hosts. An error means that it could not begin.
type Check func(ctx context.Context, limit string, report func(runner.Event)) error

// Timeout limits the check, which takes about as long as a run without changes. Busy or distant hosts need the room.
const Timeout = 15 * time.Second

// Explain checks the hosts on which a service is down without a known cause, and adds the outcome to those faults.
func Explain(ctx context.Context, faults []runner.Event, check Check) {
	var places []int
	var hosts []string
	for i, e := range faults {
		if isDown(e) && !slices.ContainsFunc(faults, func(cause runner.Event) bool { return explains(cause, e) }) {
			places, hosts = append(places, i), append(hosts, e.Host)
		}
	}
	if len(places) == 0 {
		return
	}
	limit := strings.Join(slices.Compact(slices.Sorted(slices.Values(hosts))), ",")
	result := runCheck(ctx, limit, check)
	for _, i := range places {
		e := &faults[i]
		p := e.Problem()
		text, hasMore := result.describe(*e)
		// The advice of a refusal is not repeated: it may be right only for a run that is limited to this host.
		if hasMore {
			p = *p.Next("`pgrun site.yml --check --diff -l %s` shows what differs", limit)
		}
		p.Why = advice.Join([]advice.Text{p.Why.TrimSuffix("."), advice.Say(text)}, ". ")
		*e = e.With(p)
	}
}

// WouldWaitForEtcd reports whether a host that Explain would check is missing from etcd's lost quorum. The check of a
// database host then spends all of Timeout waiting for etcd, before it has compared anything.
func WouldWaitForEtcd(faults []runner.Event) bool {
	var missing []string
	for _, e := range faults {
		if e.Finding.Code == fault.EtcdNoQuorum {
			missing = append(missing, e.Finding.Hosts...)
		}
	}
	return slices.ContainsFunc(faults, func(e runner.Event) bool { return isDown(e) && slices.Contains(missing, e.Host) })
}

// isDown reports whether a host says that its own service is down, and knows no command that repairs it.
func isDown(e runner.Event) bool {
	f := e.Finding
	hasCure := slices.ContainsFunc(f.Advice(), func(p advice.Part) bool {
		return p.Host != "" || len(p.Args) > 0 && strings.HasSuffix(p.Args[0], ".yml")
	})
	return len(f.Steps) > 0 && (f.Code == fault.ServiceDown || f.Code == fault.StartFailed && !hasCure ||
		f.Code == fault.MemberDown && f.Object == e.Host && f.Broken)
}

func explains(cause, e runner.Event) bool {
	f := cause.Finding
	if cause.Host != e.Host || isDown(cause) {
		return false
	}
	isCause := f.Kind == runner.FaultCause || f.Kind == runner.FaultNotInstalled
	return f.Layer == runner.LayerProcedure || f.Code == fault.MemberRecovering || f.Code == fault.MemberStopping ||
		isCause && f.Code != fault.RepeatedCrashes &&
			(cause.Role == e.Role || f.Layer == runner.LayerMachine && f.Code != fault.WouldNotStart)
}

// outcome is what a check has reported.
type outcome struct {
	err        error
	events     []runner.Event // changes and failures
	isComplete bool
}

func runCheck(ctx context.Context, limit string, check Check) (o outcome) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running := strings.Split(limit, ",")
	hasFailed := false
	o.err = check(ctx, limit, func(e runner.Event) {
		switch {
		case ctx.Err() != nil:
		case e.Failure != nil:
			o.events, hasFailed = append(o.events, e), true
			if running = slices.DeleteFunc(running, func(host string) bool { return host == e.Host }); len(running) == 0 {
				cancel() // only another diagnosis would follow
			}
		case e.Event == runner.EventStep && e.State == runner.Changed && !e.Label.IsInternal:
			o.events = append(o.events, e)
		}
	})
	o.isComplete = ctx.Err() == nil && !hasFailed
	return o
}

// describe returns the outcome for one fault. hasMore is set if the check itself would show more.
func (o outcome) describe(down runner.Event) (text string, hasMore bool) {
	if o.err != nil {
		return "The host was not compared with the inventory, which needs the secrets of site.yml: " +
			cutLine(o.err.Error()) + ".", false
	}
	var sentences []string
	if changes := o.listChanges(down); len(changes) > 0 {
		sentences = append(sentences, "site.yml would "+strings.Join(changes, ", ")+".")
	}
	i := slices.IndexFunc(o.events, func(e runner.Event) bool {
		return e.Failure != nil && cmp.Or(e.Host, down.Host) == down.Host
	})
	switch {
	case i >= 0:
		failure := o.events[i].Failure
		sentences = append(sentences, "The check of site.yml stops: "+cutLine(failure.What.String())+".")
	case !o.isComplete:
		sentences = append(sentences, "The comparison with the inventory did not finish in time.")
	case len(sentences) == 0:
		return "Nothing else on the host differs from the inventory.", false
	}
	return strings.Join(sentences, " "), true
}

// listChanges returns the first changes on a fault's host, beginning with those of its role.
func (o outcome) listChanges(down runner.Event) []string {
	const maxChanges = 3
	var own, others []string
	for _, e := range o.events {
		if e.Host != down.Host || e.Failure != nil || e.Label.Verb == "start" || e.Label.Verb == "wait" {
			continue
		}
		change := string(cmp.Or(e.Label.Verb, "change")) + " " + cmp.Or(e.Label.Object, e.Step)
		if e.Label.Reason != "" {
			change += " (" + e.Label.Reason + ")"
		}
		if e.Role == down.Role {
			own = append(own, cutLine(change))
		} else {
			others = append(others, cutLine(change))
		}
	}
	return lists.Abridge(slices.Concat(own, others), maxChanges)
}

// cutLine returns the beginning of a message.
func cutLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return strings.TrimSuffix(fmt.Sprintf("%.300s", line), ".")
}
