//go:build integration

package integration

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
)

// expressionsHaveData asks Prometheus everything that alerts and dashboards ask. The cluster has all services, and a backup that was tried.
func expressionsHaveData(t *testing.T, c *cluster) {
	mon, leader := prometheus{c.Host("mon1")}, c.leader(t)
	app(t, leader, `CREATE TABLE numbered (n int GENERATED ALWAYS AS IDENTITY);
		INSERT INTO numbered SELECT FROM generate_series(1, 300000); DELETE FROM numbered WHERE n % 10 > 0`)
	app(t, leader, "VACUUM ANALYZE numbered") // leaves bloat
	on(t, leader, "systemctl", "start", "pgrun-databases-metrics")
	on(t, c.Host("backup1"), "systemctl", "start", "pgrun-missing-wal") // as its timer does within an hour
	on(t, mon.Host, "mkdir", "/etc/grafana")                            // as Grafana's package does
	c.site(t, "-l", mon.Name).want(t, 0)

	must(t, mon.Copy(t.Context(), "../roles/pgmonitor/alerts/testdata", "/root", "told.yml"))
	on(t, mon.Host, "promtool", "test", "rules", "/root/told.yml")

	expressions := mon.rules(t)
	maps.Copy(expressions, mon.panels(t))
	if len(expressions) < 100 {
		t.Errorf("only %d expressions were found", len(expressions))
	}
	t.Logf("measured: %d expressions of alerts and panels", len(expressions))
	// A healthy cluster in containers has no value for these.
	mon.haveData(t, expressions, []string{"WatchdogNotArmed", "ClockNotSynchronized", "OlderKernel", "DiskNotSeen"})
	app(t, leader, "DROP TABLE numbered") // the next run would grant it to the readers
}

var limit = regexp.MustCompile(` [<>] [0-9.e+]+$`)

// rules returns the value that each alert compares with its limit, and the alert's name for it.
func (p prometheus) rules(t *testing.T) map[string]string {
	t.Helper()
	replies, err := p.ask(t.Context(), "rules")
	must(t, err)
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

// panels returns each expression of the dashboards as Grafana would ask it, and the panel's name for it.
func (p prometheus) panels(t *testing.T) map[string]string {
	t.Helper()
	variables := strings.NewReplacer("$cluster", "production", "$instance", ".*", "$__rate_interval", "1m")
	names := map[string]string{}
	for _, file := range strings.Fields(on(t, p.Host, "sh", "-c", "ls /etc/grafana/pgrun/*.json")) {
		var page struct {
			Panels []struct {
				Title   string
				Targets []struct{ Expr string }
			}
		}
		must(t, json.Unmarshal([]byte(on(t, p.Host, "cat", file)), &page))
		for _, panel := range page.Panels {
			for _, target := range panel.Targets {
				names[variables.Replace(target.Expr)] = filepath.Base(file) + ": " + panel.Title
			}
		}
	}
	return names
}

// haveData waits until exactly the expressions with those names have no data.
func (p prometheus) haveData(t *testing.T, names map[string]string, without []string) {
	t.Helper()
	expressions := slices.Sorted(maps.Keys(names))
	queries := make([]string, len(expressions))
	for i, e := range expressions {
		queries[i] = "query?query=" + url.QueryEscape(e)
	}
	eventually(t, 90*time.Second, func(context.Context) error { // a rate needs two samples
		replies, err := p.ask(t.Context(), queries...)
		for i, r := range replies {
			if e := expressions[i]; r.Status != "success" || len(r.Data.Result) == 0 != slices.Contains(without, names[e]) {
				err = errors.Join(err, fmt.Errorf("%s: %d values %s of %s", names[e], len(r.Data.Result), r.Error, e))
			}
		}
		return err
	})
}
