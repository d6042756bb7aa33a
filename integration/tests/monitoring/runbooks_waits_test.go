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

// shortenWait returns an alert's delay in TestRunbooks. Some delays are an hour; only make bench waits that long.
func shortenWait(stated time.Duration) time.Duration {
	if harness.IsBenchmarking() {
		return stated
	}
	return min(stated, time.Minute)
}

// ruleFile is a Prometheus rule file.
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

// shortenWaits adds copies of the slow alerts with a shorter delay. They go into the user's rules directory, which
// site.yml does not touch.
func shortenWaits(t *testing.T, p monitor.Prometheus) {
	t.Helper()
	if harness.IsBenchmarking() {
		return
	}
	slow := []string{
		"ArchiveFailing", "BackupNotVerified", "BackupTooOld", "CertificateEnds", "ClockOff", "ConnectionsNearLimit",
		"EtcdNearQuota", "NoSynchronousStandby", "PatroniPaused", "ReplicationLag", "RestartPending", "SlotRetainsWAL",
		"TransactionIDsRunOut", "WatchdogNotArmed", "ArchiveBehind",
	}
	var deployed ruleFile
	harness.Must(t, yaml.Unmarshal([]byte(harness.Exec(t, p.Host, "cat", "/etc/prometheus/pgrun/alerts.yml")), &deployed))
	twins := ruleGroup{Name: "shortened"}
	for _, group := range deployed.Groups {
		for _, rule := range group.Rules {
			if slices.Contains(slow, rule.Alert) {
				rule.For = shortenWait(rule.For)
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

// listWaits returns the `for` duration of each loaded rule for an alert.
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
