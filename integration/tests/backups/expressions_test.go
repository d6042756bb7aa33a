//go:build integration

package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/monitor"
)

// checkExpressionsHaveData runs every query of the alerts and dashboards. The cluster has all services and a completed
// restore test.
func checkExpressionsHaveData(t *testing.T, c *harness.Cluster) {
	mon, leader := monitor.Prometheus{Host: c.Host("mon1")}, c.Leader(t)
	harness.AppSQL(t, leader, `CREATE TABLE numbered (n int GENERATED ALWAYS AS IDENTITY);
		INSERT INTO numbered SELECT FROM generate_series(1, 300000); DELETE FROM numbered WHERE n % 10 > 0`)
	harness.AppSQL(t, leader, "VACUUM ANALYZE numbered") // leaves bloat
	harness.Exec(t, leader, "systemctl", "start", "pgrun-databases-metrics")
	harness.Exec(t, c.Host("backup1"), "systemctl", "start", "pgrun-missing-wal") // as its timer does within an hour
	harness.Exec(t, mon.Host, "mkdir", "/etc/grafana")                            // as Grafana's package does
	c.Site(t, "-l", mon.Name).Want(t, 0)

	harness.Must(t, mon.Copy(t.Context(), harness.RepoPath(t, "internal/service/alerts/testdata"), "/root", "told.yml"))
	harness.Exec(t, mon.Host, "promtool", "test", "rules", "/root/told.yml")

	expressions := listRuleExpressions(t, mon)
	maps.Copy(expressions, listPanelExpressions(t, mon))
	if len(expressions) < 100 {
		t.Errorf("only %d expressions were found", len(expressions))
	}
	t.Logf("measured: %d expressions of alerts and panels", len(expressions))
	// A healthy cluster in containers has no value for these.
	awaitData(t, mon, expressions, []string{"WatchdogNotArmed", "ClockNotSynchronized", "OlderKernel", "DiskNotSeen"})
	// otherwise the next run would grant privileges on it to the read-only roles
	harness.AppSQL(t, leader, "DROP TABLE numbered")
}

var thresholdSuffix = regexp.MustCompile(` [<>] [0-9.e+]+$`)

// listRuleExpressions maps each alert's expression, without its threshold, to the alert's name.
func listRuleExpressions(t *testing.T, p monitor.Prometheus) map[string]string {
	t.Helper()
	replies, err := p.Query(t.Context(), "rules")
	harness.Must(t, err)
	names := map[string]string{}
	for _, group := range replies[0].Data.Groups {
		for _, r := range group.Rules {
			if r.Health != "ok" {
				t.Errorf("%s is %s: %s", r.Name, r.Health, r.LastError)
			}
			names[thresholdSuffix.ReplaceAllString(r.Query, "")] = r.Name
		}
	}
	return names
}

// listPanelExpressions maps each dashboard expression, with Grafana's variables expanded, to the panel's name.
func listPanelExpressions(t *testing.T, p monitor.Prometheus) map[string]string {
	t.Helper()
	variables := strings.NewReplacer("$cluster", "production", "$instance", ".*", "$__rate_interval", "1m")
	names := map[string]string{}
	for _, file := range strings.Fields(harness.Exec(t, p.Host, "sh", "-c", "ls /etc/grafana/pgrun/*.json")) {
		var page struct {
			Panels []struct {
				Title   string
				Targets []struct{ Expr string }
			}
		}
		harness.Must(t, json.Unmarshal([]byte(harness.Exec(t, p.Host, "cat", file)), &page))
		for _, panel := range page.Panels {
			for _, target := range panel.Targets {
				names[variables.Replace(target.Expr)] = filepath.Base(file) + ": " + panel.Title
			}
		}
	}
	return names
}

// awaitData waits until all expressions return data, except those named in without, which must return none.
func awaitData(t *testing.T, p monitor.Prometheus, names map[string]string, without []string) {
	t.Helper()
	expressions := slices.Sorted(maps.Keys(names))
	queries := make([]string, len(expressions))
	for i, e := range expressions {
		queries[i] = "query?query=" + url.QueryEscape(e)
	}
	harness.Eventually(t, 90*time.Second, func(context.Context) error { // a rate needs two samples
		replies, err := p.Query(t.Context(), queries...)
		for i, r := range replies {
			if e := expressions[i]; r.Status != "success" || len(r.Data.Result) == 0 != slices.Contains(without, names[e]) {
				err = errors.Join(err, fmt.Errorf("%s: %d values %s of %s", names[e], len(r.Data.Result), r.Error, e))
			}
		}
		return err
	})
}
