package pgmonitor

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// Actions upgrade what the role has installed, on all hosts at once, since no client uses it.
func (r *Role) Actions() []runner.Action {
	return []runner.Action{
		{Name: "status", Wanted: r.Wanted, Show: r.status},
		{Name: "download", Wanted: func(v *runner.View) bool { return !v.Host.Guest() }, Do: r.download},
		{Name: "upgrade", Wanted: r.Wanted, Do: r.upgrade},
		// For rotate-ca.yml. The exporters read new certificates by themselves.
		{Name: "reload", Wanted: r.Wanted, Do: func(ctx context.Context, t *runner.Target) error { return t.Ensure(ctx, certificates(t.View)) }},
		{Name: "introduce", Wanted: watchesRotation, Do: knowOthers},
		{Name: "forget", Wanted: watchesRotation, Do: forgetOld},
	}
}

func (r *Role) download(ctx context.Context, t *runner.Target) error {
	packages, err := r.packages(ctx, t.Observer)
	if err != nil {
		return err
	}
	packages.Latest, packages.Fetch = true, true
	return t.Ensure(ctx, apt.Lists{MaxAge: time.Hour}, packages)
}

// upgrade applies the role after that: the exporters' options differ between versions.
func (r *Role) upgrade(ctx context.Context, t *runner.Target) error {
	packages, err := r.packages(ctx, t.Observer)
	if err != nil {
		return err
	}
	packages.Latest = true
	if err := t.Ensure(ctx, service.Install(t.View, packages)); err != nil {
		return err
	}
	return r.Apply(ctx, t)
}

// status tells what does not run. On a monitor host it also tells which metrics are missing,
// and the alerts.
func (r *Role) status(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	var status runner.Status
	expected, err := r.expected(ctx, o)
	if err != nil {
		return status, err
	}
	if len(expected) < len(r.exporters(o.View)) {
		status.Add("PgBouncer's exporter", "no package")
	}
	for _, e := range expected {
		down, err := service.Down(ctx, o, e.title, e.unit(o.View)+".service")
		if err != nil {
			return status, err
		}
		status.Faults = append(status.Faults, down.Faults...)
	}
	if !collects(o.View) {
		return status, nil
	}
	for _, s := range []service.Service{r.prometheus(), r.alertmanager(o.View)} {
		down, err := service.Down(ctx, o, s.Title, s.Unit.Name+".service")
		if err != nil || len(down.Faults) > 0 {
			status.Faults = append(status.Faults, down.Faults...)
			return status, err
		}
	}
	return status, r.collected(ctx, o, &status)
}

// sample is an element of Prometheus's answer to a query.
type sample struct {
	Labels map[string]string `json:"metric"`
	Value  [2]any            `json:"value"`
}

func (s sample) down() bool { return s.Value[1] == "0" }

func (r *Role) query(ctx context.Context, reader modules.Reader, expression string) ([]sample, error) {
	var answer struct {
		Data struct{ Result []sample }
	}
	err := r.api(ctx, reader, "/api/v1/query?query="+url.QueryEscape(expression), &answer)
	return answer.Data.Result, err
}

// firing returns what the alerts say that have held long enough, by cluster.
func (r *Role) firing(ctx context.Context, o *runner.Observer) (map[string][]string, error) {
	var answer struct {
		Data struct {
			Alerts []struct {
				State       string
				Labels      map[string]string
				Annotations map[string]string
			}
		}
	}
	list := map[string][]string{}
	err := r.api(ctx, o, "/api/v1/alerts", &answer)
	for _, a := range answer.Data.Alerts {
		if a.State == "firing" {
			cluster := whose(o.View, a.Labels)
			list[cluster] = append(list[cluster], named(cluster, a.Labels)+fmt.Sprintf("%s: %s. %s", a.Labels["alertname"], a.Annotations["summary"], a.Annotations["runbook"]))
		}
	}
	return list, err
}

// api asks Prometheus on this host.
func (r *Role) api(ctx context.Context, reader modules.Reader, path string, into any) error {
	answer, err := reader.Get(ctx, modules.Request{URL: fmt.Sprintf("http://127.0.0.1:%d%s", r.PrometheusPort, path)})
	if err != nil {
		return fmt.Errorf("asking Prometheus: %w", err)
	}
	if answer.Status != 200 {
		return fmt.Errorf("status %d of Prometheus for %s", answer.Status, path)
	}
	if err := json.Unmarshal(answer.Body, into); err != nil {
		return fmt.Errorf("what Prometheus answers cannot be read: %w", err)
	}
	return nil
}
