package alerts_test

import (
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"
	"time"

	"github.com/pgrun/pgrun/internal/service/alerts"
)

var form = regexp.MustCompile(`(?s)^.+ [<>] [0-9.e]+$`)

// Tests and people take an alert's value from the front of its expression.
func TestAlertsSayWhatToDo(t *testing.T) {
	c := alerts.Cluster{Name: "orders", Backed: true, BackupMaxAge: 26 * time.Hour, Shared: []alerts.Shared{{Address: netip.MustParseAddr("10.0.0.20"), Hosts: []string{"lb1"}}}}
	sayWhatToDo(t, c)
	c.BackupHosts = []string{"bk1"}
	sayWhatToDo(t, c)
	c.Backed, c.Shared = false, nil
	for _, a := range c.All() {
		if strings.Contains(a.Expression, "pgrun_backup_") || strings.Contains(a.Expression, "node_network_address_info") {
			t.Errorf("%s is about what the cluster does not have", a.Name)
		}
	}
}

func sayWhatToDo(t *testing.T, c alerts.Cluster) {
	t.Helper()
	seen := map[string]bool{}
	for _, a := range c.All() {
		if seen[a.Name] || !form.MatchString(a.Expression) || a.Severity != alerts.Critical && a.Severity != alerts.Warning {
			t.Errorf("%s, %s: %s", a.Name, a.Severity, a.Expression)
		}
		seen[a.Name] = true
		for _, text := range []string{a.Summary, a.Meaning, a.Runbook} {
			same := func(v any) any { return v }
			_, err := template.New("").Funcs(template.FuncMap{"humanize1024": same, "humanizePercentage": same, "humanizeDuration": same}).
				Parse("{{ $labels := .Labels }}{{ $value := .Value }}" + text)
			if text == "" || err != nil {
				t.Errorf("%s: %q: %v", a.Name, text, err)
			}
		}
	}
}

// promtool tests the alerts where it is installed: the integration tests run these files on a monitor host. This test
// checks that no alert is left out.
func TestEveryAlertIsTested(t *testing.T) {
	var tried string
	const lab = "../../../integration/testdata/"
	for _, name := range []string{
		lab + "alerts.yml", lab + "address_alerts.yml", lab + "backup_alerts.yml", "testdata/told.yml",
	} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		tried += string(text)
	}
	c := alerts.Cluster{Name: "orders", Backed: true, BackupHosts: []string{"bk1"}, BackupMaxAge: time.Hour, Shared: []alerts.Shared{{Hosts: []string{"lb1"}}}}
	for _, a := range c.All() {
		if !strings.Contains(tried, `labels: '{alertname="`+a.Name+`"`) {
			t.Errorf("no test for promtool has %s fire", a.Name)
		}
	}
}

// A name that no alert has would inhibit nothing.
func TestInhibitionsAreOfAlerts(t *testing.T) {
	var names []string
	for _, a := range (alerts.Cluster{Name: "orders"}).All() {
		names = append(names, a.Name)
	}
	for _, i := range alerts.Inhibitions() {
		targets := regexp.MustCompile(`^alertname!?=~?`).ReplaceAllString(i.Targets[0], "")
		for _, name := range append(strings.Split(targets, "|"), i.Source) {
			if !slices.Contains(names, name) {
				t.Errorf("%v: there is no alert %s", i, name)
			}
		}
	}
}
