package diagnosis

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

func isLoss(e runner.Event) bool { return isLink(e) && e.Finding.Code == fault.PacketLoss }

func isLossy(faults []runner.Event, host string) bool {
	return slices.ContainsFunc(faults, func(e runner.Event) bool { return isLoss(e) && e.Finding.Link.To == host })
}

// hasLossFault is like isLossy, but false for the mere peer of a host that loses packets.
func hasLossFault(ordered []runner.Event, host string) bool {
	faults, _ := foldLosses(ordered)
	return slices.ContainsFunc(faults, func(f Fault) bool { return f.Cause.Host == host })
}

// foldLosses returns one fault for each host that answers only at times, and the other events. Whether a login or a
// single probe gets through to that host is chance, so they are effects.
func foldLosses(ordered []runner.Event) (faults []Fault, rest []runner.Event) {
	for rest = ordered; slices.ContainsFunc(rest, isLoss); {
		host, peers := findLossiest(rest)
		var effects []runner.Event
		effects, rest = partition(rest, func(e runner.Event) bool {
			return e.Finding.Link.To == host || e.Host == host && (isLink(e) || isOnlySSH(e) && !IsUnknown(e))
		})
		cause := NewEvent(host, runner.Finding{
			Code: fault.PacketLoss, Object: host, Layer: runner.LayerNetwork, Kind: runner.FaultCause,
			Hosts: append([]string{host}, peers...),
		}.Cure(host+" responds only intermittently",
			advice.Say("repair its network; look for errors and drops with ").CommandOn(host, "ip -s link")).
			Explain("There is packet loss between %s and %s.", host, describePeers(peers)))
		cause.Cluster = effects[0].Cluster
		faults = append(faults, newLinkFault(cause, effects))
	}
	return faults, rest
}

// describePeers names no more than one. Which of them have noticed the loss differs from run to run.
func describePeers(peers []string) string {
	if len(peers) > 1 {
		return "several other hosts"
	}
	return peers[0]
}

// findLossiest returns the host that has the most lossy links, and their other ends. Of two ends it blames the one that
// was probed, since the other has found its further links intact.
func findLossiest(events []runner.Event) (host string, peers []string) {
	ends, blamed := map[string][]string{}, map[string]int{}
	for _, e := range events {
		if !isLoss(e) {
			continue
		}
		to := e.Finding.Link.To
		if blamed[to]++; !slices.Contains(ends[to], e.Host) {
			ends[to], ends[e.Host] = append(ends[to], e.Host), append(ends[e.Host], to)
		}
	}
	host = slices.MaxFunc(slices.Sorted(maps.Keys(ends)), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(ends[a]), len(ends[b])), cmp.Compare(blamed[a], blamed[b]))
	})
	return host, ends[host]
}
