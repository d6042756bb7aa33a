package etcd

import (
	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// CostRules declares to the engine what a change of each key costs.
func (*Role) CostRules() []costrule.Rule {
	return []costrule.Rule{
		cost.Restart("etcd.heartbeat_interval etcd.election_timeout etcd.compaction_retention "+
			"etcd.quota_mb etcd.log_level", "etcd", unit),
		{Keys: "pki.members", Kind: runner.CostRestart, When: cost.IsEnabled,
			Text: "restarts etcd twice on " + costrule.Hosts + ", one host at a time, if it has no TLS yet"},
		{Keys: "etcd.metrics_port pgmonitor.watched_by", Kind: runner.CostRestart,
			Text: "may restart etcd on " + costrule.Hosts},
	}
}
