//go:build integration

package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestMonitor builds a monitored cluster with a firewall, and breaks things.
func TestMonitor(t *testing.T) {
	t.Parallel()
	c, mon := watched(t, lab.Config{Name: "monitor", Ready: true})
	c.site(t).want(t, 0)
	c.site(t).unchanged(t, len(c.Hosts))

	mon.scrapes(t, 5+3+1+3+3+1+2) // hosts, servers, pooler, Patroni, etcd, HAProxy, and the two programs on mon1
	mon.quiet(t)
	must(t, mon.Copy(t.Context(), "testdata", "/root", "alerts.yml"))
	on(t, mon.Host, "promtool", "test", "rules", "/root/alerts.yml")
	pgrun(t, "status", "-i", c.Inventory()).want(t, 0)

	c.alarms(t, mon)
}

// watched describes a cluster that has a monitor host.
func watched(t *testing.T, config lab.Config) (*cluster, prometheus) {
	t.Helper()
	config.Hosts = []string{"db1", "db2", "db3", "lb1", "mon1"}
	c := hosts(t, config)
	must(t, c.Describe(t.Context(), binary(t), string(read(t, "testdata/monitored.yml"))))
	return c, prometheus{c.Host("mon1")}
}

// alarms stops a replica and an exporter, and waits for what is said of them, and for the end of that.
func (c *cluster) alarms(t *testing.T, mon prometheus) {
	t.Helper()
	leader, balancer := c.leader(t), c.Balancers()[0]
	replica := c.Databases()[slices.IndexFunc(c.Databases(), func(h *lab.Host) bool { return h != leader })]
	on(t, balancer, "systemctl", "stop", "pgbouncer")
	mon.pends(t, "ServiceFailed", "pgbouncer.service")
	on(t, balancer, "systemctl", "start", "pgbouncer")
	on(t, replica, "systemctl", "stop", "patroni")
	on(t, balancer, "systemctl", "stop", "prometheus-node-exporter")
	begun := time.Now()
	want := []string{"NoMetrics " + balancer.Name + " node", "NoMetrics " + replica.Name + " patroni", "PostgresDown " + replica.Name + " "}
	slices.Sort(want)
	mon.fires(t, 2*time.Minute+30*time.Second, want...)
	t.Logf("measured: alerts that wait for 2 minutes fire after %.0f s", time.Since(begun).Seconds())
	pgrun(t, "status", "-i", c.Inventory()).want(t, gateRefused).says(t, "PostgreSQL on "+replica.Name+" does not answer")
	c.site(t).want(t, 0)
	mon.fires(t, 30*time.Second)
}

// prometheus is the one on a monitor host, which answers only there.
type prometheus struct{ *lab.Host }

// reply is what its API answers.
type reply struct {
	Status, Error string
	Data          struct {
		Result        []struct{ Metric map[string]string }
		ActiveTargets []struct {
			Labels            map[string]string
			Health, LastError string
		}
		Alerts []struct {
			State  string
			Labels map[string]string
		}
		Groups []struct {
			Rules []struct {
				Name, Query, Health, LastError string
				Duration                       float64 // of an alert's wait, in seconds
			}
		}
	}
}

const asks = `import json, sys, urllib.error, urllib.request
def get(path):
    try:
        return json.load(urllib.request.urlopen("http://127.0.0.1:9090/api/v1/" + path, timeout=10))
    except urllib.error.HTTPError as e:
        return json.load(e)
print(json.dumps([get(path) for path in json.load(sys.stdin)]))`

// ask asks several questions in one go.
func (p prometheus) ask(ctx context.Context, paths ...string) ([]reply, error) {
	questions, err := json.Marshal(paths)
	if err != nil {
		return nil, err
	}
	out, err := p.Feed(ctx, strings.NewReader(string(questions)), "python3", "-c", asks)
	if err != nil {
		return nil, err
	}
	var replies []reply
	return replies, json.Unmarshal([]byte(out), &replies)
}

// scrapes waits until every target is up: the first metrics come when the next interval begins.
func (p prometheus) scrapes(t *testing.T, want int) {
	t.Helper()
	eventually(t, time.Minute, func(ctx context.Context) error {
		replies, err := p.ask(ctx, "targets?state=active")
		if err != nil {
			return err
		}
		targets := replies[0].Data.ActiveTargets
		for _, target := range targets {
			if target.Health != "up" {
				return fmt.Errorf("%v is %s: %s", target.Labels, target.Health, target.LastError)
			}
		}
		if len(targets) != want {
			return fmt.Errorf("%d targets, want %d", len(targets), want)
		}
		return nil
	})
}

// quiet expects that no alert fires.
func (p prometheus) quiet(t *testing.T) {
	t.Helper()
	if firing, err := p.firing(t.Context()); err != nil || len(firing) > 0 {
		t.Errorf("in a healthy cluster %q fire: %v", firing, err)
	}
}

// fires waits until exactly these alerts fire.
func (p prometheus) fires(t *testing.T, within time.Duration, want ...string) {
	t.Helper()
	eventually(t, within, func(ctx context.Context) error {
		firing, err := p.firing(ctx)
		if err == nil && !slices.Equal(firing, want) {
			err = fmt.Errorf("%q fire, want %q", firing, want)
		}
		return err
	})
}

// pends waits until an alert about a service is about to fire: nothing else tells that the exporter still knows a service that is stopped.
func (p prometheus) pends(t *testing.T, alert, service string) {
	t.Helper()
	eventually(t, 30*time.Second, func(ctx context.Context) error {
		replies, err := p.ask(ctx, "query?query="+url.QueryEscape(fmt.Sprintf("ALERTS{alertname=%q, name=%q}", alert, service)))
		if err == nil && len(replies[0].Data.Result) == 0 {
			err = fmt.Errorf("%s is not about to fire for %s", alert, service)
		}
		return err
	})
}

// firing returns the alerts that fire, with their hosts and jobs.
func (p prometheus) firing(ctx context.Context) ([]string, error) {
	replies, err := p.ask(ctx, "alerts")
	if err != nil {
		return nil, err
	}
	var list []string
	for _, a := range replies[0].Data.Alerts {
		if a.State == "firing" {
			list = append(list, a.Labels["alertname"]+" "+a.Labels["instance"]+" "+a.Labels["job"])
		}
	}
	slices.Sort(list)
	return list, nil
}
