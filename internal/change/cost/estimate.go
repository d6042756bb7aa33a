package cost

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// Query asks a host for the costs of all roles that the run applies to it.
type Query struct {
	Changes []runner.KeyChange `json:"changes,omitempty"`
}

// Merge joins the items that have the same key and text into one cost, with all their hosts and sessions.
func Merge(items []costrule.Item) []runner.Cost {
	var costs []runner.Cost
	shares := map[runner.Cost][]costrule.Item{}
	for _, item := range items {
		c := runner.Cost{Key: item.Key, Kind: item.Kind, Text: item.Text}
		if shares[c] == nil {
			costs = append(costs, c)
		}
		shares[c] = append(shares[c], item)
	}
	for i, c := range costs {
		var hosts []string
		for _, item := range shares[c] {
			hosts = append(hosts, item.Host)
			costs[i].Outage = max(costs[i].Outage, item.Outage)
			if item.IsEndless {
				costs[i].Outage = runner.EndlessOutage
			}
		}
		costs[i].Text = strings.NewReplacer(costrule.Hosts, strings.Join(slices.Compact(hosts), ", "),
			costrule.Sessions, describeSessions(shares[c])).Replace(c.Text)
	}
	return costs
}

func describeSessions(items []costrule.Item) string {
	sum := 0
	for _, item := range items {
		if item.Sessions < 0 {
			return "an unknown number of sessions"
		}
		sum += item.Sessions
	}
	return FormatCount(sum, "open session")
}

// FormatCount returns a number with its noun: "1 backup", "2 backups".
func FormatCount(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
