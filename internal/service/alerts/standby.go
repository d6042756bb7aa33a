package alerts

import (
	"slices"
	"strings"
	"time"
)

const standbyLeader = `patroni_standby_leader == 1`

// standbyAlerts returns the alerts for a standby cluster. They use Patroni's metrics, because PostgreSQL's exporter has
// no database role while the cluster replicates from a server that pgrun does not manage.
func standbyAlerts() []Alert {
	const behind = `(time() - patroni_xlog_replayed_timestamp) and on (cluster, instance) ` + standbyLeader +
		` and on (cluster, instance) (patroni_postgres_streaming == 0` +
		` or patroni_xlog_received_location - patroni_xlog_replayed_location > 1e8)`
	return []Alert{{
		Name: "StandbyClusterBehind", Severity: Critical, For: 5 * time.Minute,
		Expression: `(max by (cluster) (` + behind + `) or 0 * max by (cluster) (up{job="patroni"})) > 60`,
		Summary:    "The last commit in the standby cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} old",
		Meaning: "It does not stream from its source, or replays too slowly. Its readers see old data, and a failover " +
			"to it would lose more, or take longer.",
		Runbook: "Run `pgrun status`. If the link is down, the standby cluster catches up when it is back. If the source " +
			"is lost, " +
			"see `pgrun region-failover.yml --check -e to={{ $labels.cluster }}`. If the source no longer has the WAL, " +
			"run `pgrun region-rejoin.yml`, and type {{ $labels.cluster }} at the prompt.",
	}}
}

// excludeMatching adds "unless condition" to the named alerts, or to all alerts if none are named.
func excludeMatching(list []Alert, condition string, names ...string) []Alert {
	for i, a := range list {
		if at := strings.LastIndexAny(a.Expression, "<>"); len(names) == 0 || slices.Contains(names, a.Name) {
			list[i].Expression = "((" + strings.TrimSpace(a.Expression[:at]) + ") unless " + condition + ") " + a.Expression[at:]
		}
	}
	return list
}

// unlessStandby suppresses alerts while this cluster is a standby cluster, which takes no backups.
func (c Cluster) unlessStandby(list []Alert) []Alert {
	return excludeMatching(list, `on () patroni_standby_leader{cluster="`+c.Name+`"} == 1`)
}
