package diagnosis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

func isLink(e runner.Event) bool { return e.Finding.Link.To != "" }

// confirmDeadHosts makes a cause of each host that pgrun cannot reach, if other hosts miss it too.
func confirmDeadHosts(faults []runner.Event) {
	lost := map[string]bool{}
	for _, e := range faults {
		lost[e.Host] = lost[e.Host] || e.Finding.Layer == runner.LayerHost
	}
	for i := range faults {
		host := &faults[i]
		if host.Finding.Layer != runner.LayerHost || isLossy(faults, host.Host) {
			continue
		}
		var witnesses []string
		var isMissed bool
		for _, e := range faults {
			if link := e.Finding.Link; link.To == host.Host && link.Port == 0 {
				witnesses = append(witnesses, e.Host)
			}
			isMissed = isMissed || slices.Contains(e.Finding.Hosts, host.Host) && isDueToLostHosts(e, lost)
		}
		switch slices.Sort(witnesses); {
		case len(witnesses) > 0:
			host.Finding.Code = fault.HostDown
			setCure(host, host.Host+" is down", fmt.Sprintf("Neither SSH (%s) nor %s can reach it.", host.Finding.What,
				joinHosts(slices.Compact(witnesses))), advice.Say("start that host, or repair its network"))
		case isMissed:
			host.Finding.Code = fault.HostHung
			setCure(host, host.Host+" may hang",
				fmt.Sprintf("Its services do not respond to the other hosts, and pgrun cannot log in (%s).", host.Why),
				advice.Say("if it hangs, restart that host"))
		default:
			continue
		}
		host.Cause, host.Finding.Kind, host.Finding.Object = true, runner.FaultCause, host.Host
	}
}

// isDueToLostHosts reports whether a host that was reached has a broken promise, and suspects only lost hosts.
func isDueToLostHosts(e runner.Event, lost map[string]bool) bool {
	return !lost[e.Host] && e.Finding.Broken &&
		!slices.ContainsFunc(e.Finding.Hosts, func(suspect string) bool { return !lost[suspect] })
}

// foldLinks returns one fault for each group of hosts that cannot connect to each other, and the other events.
func foldLinks(ordered []runner.Event, queried []string) (faults []Fault, rest []runner.Event) {
	var links []runner.Event
	for _, e := range ordered {
		if isLink(e) {
			links = append(links, e)
		} else {
			rest = append(rest, e)
		}
	}
	isUp := func(e runner.Event) bool { return slices.Contains(queried, e.Finding.Link.To) }
	for len(links) > 0 {
		var group []runner.Event
		if first := links[0]; isUp(first) {
			group, links = takeConnected(links, isUp)
			faults = append(faults, describeSplit(group))
			continue
		}
		// Nothing is known about that host, so the first report stands for all.
		to := links[0].Finding.Link.To
		group, links = partition(links, func(e runner.Event) bool { return e.Finding.Link.To == to })
		faults = append(faults, newLinkFault(group[0], group[1:]))
	}
	return faults, rest
}

func newLinkFault(cause runner.Event, effects []runner.Event) Fault {
	f := Fault{Cause: cause}
	for _, e := range effects {
		f.addEffect(e)
	}
	return f
}

func partition(events []runner.Event, matches func(runner.Event) bool) (yes, no []runner.Event) {
	for _, e := range events {
		if matches(e) {
			yes = append(yes, e)
		} else {
			no = append(no, e)
		}
	}
	return yes, no
}

// takeConnected splits off the links that share a host with the first one, directly or through others. Each link of
// the group but the first has a host in common with an earlier one.
func takeConnected(links []runner.Event, mayJoin func(runner.Event) bool) (group, rest []runner.Event) {
	group, rest = []runner.Event{links[0]}, links[1:]
	for i := 0; i < len(group); i++ {
		ends := []string{group[i].Host, group[i].Finding.Link.To}
		var more []runner.Event
		more, rest = partition(rest, func(e runner.Event) bool {
			return mayJoin(e) && (slices.Contains(ends, e.Host) || slices.Contains(ends, e.Finding.Link.To))
		})
		group = append(group, more...)
	}
	return group, rest
}

// splitSides returns the two sides of a group of broken links, the smaller one first.
func splitSides(group []runner.Event) (few, many []string) {
	few = []string{group[0].Finding.Link.To}
	for _, e := range group {
		known, other := e.Host, e.Finding.Link.To
		if !slices.Contains(few, known) && !slices.Contains(many, known) {
			known, other = other, known
		}
		switch {
		case slices.Contains(few, other) || slices.Contains(many, other):
		case slices.Contains(few, known):
			many = append(many, other)
		default:
			few = append(few, other)
		}
	}
	slices.Sort(few)
	slices.Sort(many)
	if len(few) > len(many) {
		return many, few
	}
	return few, many
}

// describeSplit returns the fault of hosts that are up, but cannot connect to each other.
func describeSplit(group []runner.Event) Fault {
	few, many := splitSides(group)
	first := group[0]
	if len(group) == 1 && first.Finding.Link.IsBlocked {
		first.Finding.Hosts = slices.Concat(few, many)
		return Fault{Cause: first}
	}
	verb := "is"
	if len(few) > 1 {
		verb = "are"
	}
	what := fmt.Sprintf("%s %s cut off from %s", joinHosts(few), verb, joinHosts(many))
	cause := NewEvent(few[0], runner.Finding{
		Code: fault.NetworkPartition, Object: strings.Join(few, ", "),
		Layer: runner.LayerNetwork, Kind: runner.FaultCause, Hosts: slices.Concat(few, many),
	}.Cure(what, advice.Say("repair the network, or open the firewalls on them and between them; list the rules with ").
		CommandOn(few[0], "sudo nft list ruleset")).
		Explain("These hosts are up, but cannot connect on %s.", listPorts(group)))
	cause.Cluster = first.Cluster
	f := newLinkFault(cause, group)
	if len(few) < len(many) {
		f.cutOff = few
	}
	return f
}

func listPorts(links []runner.Event) string {
	numbers := lists.Map(links, func(e runner.Event) int { return e.Finding.Link.Port })
	slices.Sort(numbers)
	texts := lists.Map(slices.Compact(numbers), strconv.Itoa)
	if len(texts) == 1 {
		return "port " + texts[0]
	}
	return "ports " + strings.Join(texts, ", ")
}

// joinHosts lists hosts for a sentence, and counts those beyond the first few.
func joinHosts(hosts []string) string {
	const maxNamed = 5
	if len(hosts) > maxNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(hosts[:maxNamed-1], ", "), len(hosts)-maxNamed+1)
	}
	return strings.Join(hosts, ", ")
}
