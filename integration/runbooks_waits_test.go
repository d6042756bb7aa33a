//go:build integration

package integration

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"gopkg.in/yaml.v3"
)

// shortened is how long an alert waits in TestRunbooks. Some state an hour: only make bench sits that out.
func shortened(stated time.Duration) time.Duration {
	if benchmarking() {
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

// shortensWaits gives the slow alerts of TestRunbooks twins that differ only in their wait. They are among the
// user's own rules, which site.yml leaves alone.
func (p prometheus) shortensWaits(t *testing.T) {
	t.Helper()
	if benchmarking() {
		return
	}
	slow := []string{
		"ArchiveFailing", "BackupNotVerified", "BackupTooOld", "CertificateEnds", "ClockOff", "ConnectionsNearLimit",
		"EtcdNearQuota", "NoSynchronousStandby", "PatroniPaused", "ReplicationLag", "RestartPending", "SlotRetainsWAL",
		"TransactionIDsRunOut", "WatchdogNotArmed",
	}
	var deployed ruleFile
	must(t, yaml.Unmarshal([]byte(on(t, p.Host, "cat", "/etc/prometheus/pgrun/alerts.yml")), &deployed))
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
	must(t, err)
	_, err = p.Feed(t.Context(), bytes.NewReader(text), "sh", "-ec",
		"cat >$0; promtool check rules $0; systemctl reload prometheus", "/etc/prometheus/rules/shortened.yml")
	must(t, err)
}

// waitsOf returns how long each rule for an alert waits, as Prometheus runs it.
func (p prometheus) waitsOf(t *testing.T, alert string) (waits []time.Duration) {
	t.Helper()
	replies, err := p.ask(t.Context(), "rules")
	must(t, err)
	for _, group := range replies[0].Data.Groups {
		for _, rule := range group.Rules {
			if rule.Name == alert {
				waits = append(waits, time.Duration(rule.Duration)*time.Second)
			}
		}
	}
	return waits
}
