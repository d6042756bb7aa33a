//go:build integration

package monitor

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// Prometheus is the Prometheus server of a monitor host. It is reachable only from that host.
type Prometheus struct{ *lab.Host }

// reply is a response of the Prometheus API.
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
				Duration                       float64 // the alert's "for" duration, in seconds
			}
		}
	}
}

const queryScript = `import json, sys, urllib.error, urllib.request
def get(path):
    try:
        return json.load(urllib.request.urlopen("http://127.0.0.1:9090/api/v1/" + path, timeout=10))
    except urllib.error.HTTPError as e:
        return json.load(e)
print(json.dumps([get(path) for path in json.load(sys.stdin)]))`

// Query requests several API paths with one command on the host.
func (p Prometheus) Query(ctx context.Context, paths ...string) ([]reply, error) {
	request, err := json.Marshal(paths)
	if err != nil {
		return nil, err
	}
	out, err := p.Feed(ctx, strings.NewReader(string(request)), "python3", "-c", queryScript)
	if err != nil {
		return nil, err
	}
	var replies []reply
	return replies, json.Unmarshal([]byte(out), &replies)
}

// AwaitTargets waits until there are want targets and all are up. A target is first scraped in the next scrape
// interval.
func (p Prometheus) AwaitTargets(t *testing.T, want int) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		replies, err := p.Query(ctx, "targets?state=active")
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

// WantNoAlerts expects that no alert fires.
func (p Prometheus) WantNoAlerts(t *testing.T) {
	t.Helper()
	if firing, err := p.FiringAlerts(t.Context()); err != nil || len(firing) > 0 {
		t.Errorf("in a healthy cluster %q fire: %v", firing, err)
	}
}

// AwaitAlerts waits until exactly these alerts fire.
func (p Prometheus) AwaitAlerts(t *testing.T, within time.Duration, want ...string) {
	t.Helper()
	harness.Eventually(t, within, func(ctx context.Context) error {
		firing, err := p.FiringAlerts(ctx)
		if err == nil && !slices.Equal(firing, want) {
			err = fmt.Errorf("%q fire, want %q", firing, want)
		}
		return err
	})
}

// FiringAlerts returns the alerts that fire, with their hosts and jobs.
func (p Prometheus) FiringAlerts(ctx context.Context) ([]string, error) {
	replies, err := p.Query(ctx, "alerts")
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
