package health

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

// Outruns describes a setting, such as max_connections, that is higher on the named replica than on another member. It
// returns "" if there is none, or if Patroni does not report which settings are pending a restart.
func Outruns(name string, snapshot rest.Snapshot) string {
	for _, setting := range []string{
		"max_connections", "max_locks_per_transaction", "max_prepared_transactions", "max_wal_senders",
		"max_worker_processes",
	} {
		values := afterSwitchover(setting, snapshot)
		for _, other := range slices.Sorted(maps.Keys(values)) {
			// After a switchover the other member would pause replay, because its value is below the new leader's.
			if values[name] > values[other] {
				return fmt.Sprintf("%s runs with %s = %d, but %s runs with %d",
					name, setting, values[name], other, values[other])
			}
		}
	}
	return ""
}

// memberValues are the values of one setting, by member.
type memberValues map[string]int

// afterSwitchover returns the value that the setting would have on each member after a switchover, or nil if no restart
// is pending for the setting.
func afterSwitchover(setting string, snapshot rest.Snapshot) memberValues {
	values, wanted := memberValues{}, 0
	for _, name := range slices.Sorted(maps.Keys(snapshot.Nodes)) {
		n := snapshot.Nodes[name]
		runs, next, ok := pendingChange(n, setting)
		if !ok {
			continue
		}
		values[name], wanted = runs, next
		if n.TakesWrites() { // the primary restarts when it is demoted, and Patroni does not lower its value then
			values[name] = max(runs, next)
		}
	}
	if len(values) == 0 {
		return nil
	}
	for name := range snapshot.Nodes {
		if _, pending := values[name]; !pending {
			values[name] = wanted
		}
	}
	return values
}

func pendingChange(n rest.Node, setting string) (runs, next int, ok bool) {
	reason, _ := n.Reason[setting].(map[string]any)
	runs, err := strconv.Atoi(rest.Meaning(reason["old_value"]))
	if err != nil {
		return 0, 0, false
	}
	next, err = strconv.Atoi(rest.Meaning(reason["new_value"]))
	return runs, next, err == nil
}
