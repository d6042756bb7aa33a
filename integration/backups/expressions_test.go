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

// expressionsHaveData asks Prometheus everything that alerts and dashboards ask. The cluster has all services, and a
// backup that was tried.
func expressionsHaveData(t *testing.T, c *harness.Cluster) {
	mon, leader := monitor.Prometheus{Host: c.Host("mon1")}, c.Leader(t)
	harness.AppSQL(t, leader, `CREATE TABLE numbered (n int GENERATED ALWAYS AS IDENTITY);
		INSERT INTO numbered SELECT FROM generate_series(1, 300000); DELETE FROM numbered WHERE n % 10 > 0`)
	harness.AppSQL(t, leader, "VACUUM ANALYZE numbered") // leaves bloat
	harness.Exec(t, leader, "systemctl", "start", "pgrun-databases-metrics")
	harness.Exec(t, c.Host("backup1"), "systemctl", "start", "pgrun-missing-wal") // as its timer does within an hour
	harness.Exec(t, mon.Host, "mkdir", "/etc/grafana")                            // as Grafana's package does
	c.Site(t, "-l", mon.Name).Want(t, 0)

	harness.Must(t, mon.Copy(t.Context(), harness.RepoPath(t, "roles/pgmonitor/alerts/testdata"), "/root", "told.yml"))
	harness.Exec(t, mon.Host, "promtool", "test", "rules", "/root/told.yml")

	expressions := listRuleExpressions(t, mon)
	maps.Copy(expressions, listPanelExpressions(t, mon))
	if len(expressions) < 100 {
		t.Errorf("only %d expressions were found", len(expressions))
	}
	t.Logf("measured: %d expressions of alerts and panels", len(expressions))
	// A healthy cluster in containers has no value for these.
	awaitData(t, mon, expressions, []string{"WatchdogNotArmed", "ClockNotSynchronized", "OlderKernel", "DiskNotSeen"})
	harness.AppSQL(t, leader, "DROP TABLE numbered") // the next run would grant it to the readers
}

var limit = regexp.MustCompile(` [<>] [0-9.e+]+$`)

// listRuleExpressions returns the value that each alert compares with its limit, and the alert's name for it.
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
			names[limit.ReplaceAllString(r.Query, "")] = r.Name
		}
	}
	return names
}

// listPanelExpressions returns each expression of the dashboards as Grafana would ask it, and the panel's name for it.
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

// awaitData waits until exactly the expressions with those names have no data.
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
