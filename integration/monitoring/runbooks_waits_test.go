//go:build integration

package monitoring

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/monitor"
)

// shortened is how long an alert waits in TestRunbooks. Some state an hour: only make bench sits that out.
func shortened(stated time.Duration) time.Duration {
	if harness.IsBenchmarking() {
		return stated
	}
	return min(stated, time.Minute)
}

// ruleFile is a file of Prometheus's rules.
type ruleFile struct{ Groups []ruleGroup }

type ruleGroup struct {
	Name  string
	Rules []alertRule
}

type alertRule struct {
	Alert, Expr         string
	For                 time.Duration
	Labels, Annotations yaml.Node
}

// shortenWaits gives the slow alerts of TestRunbooks twins that differ only in their wait. They are among the
// user's own rules, which site.yml leaves alone.
func shortenWaits(t *testing.T, p monitor.Prometheus) {
	t.Helper()
	if harness.IsBenchmarking() {
		return
	}
	slow := []string{
		"ArchiveFailing", "BackupNotVerified", "BackupTooOld", "CertificateEnds", "ClockOff", "ConnectionsNearLimit",
		"EtcdNearQuota", "NoSynchronousStandby", "PatroniPaused", "ReplicationLag", "RestartPending", "SlotRetainsWAL",
		"TransactionIDsRunOut", "WatchdogNotArmed",
	}
	var deployed ruleFile
	harness.Must(t, yaml.Unmarshal([]byte(harness.Exec(t, p.Host, "cat", "/etc/prometheus/pgrun/alerts.yml")), &deployed))
	twins := ruleGroup{Name: "shortened"}
	for _, group := range deployed.Groups {
		for _, rule := range group.Rules {
			if slices.Contains(slow, rule.Alert) {
				rule.For = shortened(rule.For)
				twins.Rules = append(twins.Rules, rule)
			}
		}
	}
	text, err := yaml.Marshal(ruleFile{[]ruleGroup{twins}})
	harness.Must(t, err)
	_, err = p.Feed(t.Context(), bytes.NewReader(text), "sh", "-ec",
		"cat >$0; promtool check rules $0; systemctl reload prometheus", "/etc/prometheus/rules/shortened.yml")
	harness.Must(t, err)
}

// listWaits returns how long each rule for an alert waits, as Prometheus runs it.
func listWaits(t *testing.T, p monitor.Prometheus, alert string) (waits []time.Duration) {
	t.Helper()
	replies, err := p.Query(t.Context(), "rules")
	harness.Must(t, err)
	for _, group := range replies[0].Data.Groups {
		for _, rule := range group.Rules {
			if rule.Name == alert {
				waits = append(waits, time.Duration(rule.Duration)*time.Second)
			}
		}
	}
	return waits
}
