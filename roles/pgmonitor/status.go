package pgmonitor

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/pgmonitor/alerts"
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

// collected tells what Prometheus has found, each fault for the cluster that has it. Those of
// clusters that the operator has not asked about are only counted.
func (r *Role) collected(ctx context.Context, o *runner.Observer, status *runner.Status) error {
	up, err := r.query(ctx, o, alerts.Up)
	if err != nil {
		return err
	}
	targets := map[string][]sample{}
	for _, s := range r.withoutRemoved(ctx, o, up) {
		cluster := whose(o.View, s.Labels)
		targets[cluster] = append(targets[cluster], s)
	}
	firing, err := r.firing(ctx, o)
	count, faults := answering(o.Cluster, targets[o.Cluster])
	status.Add("targets", count)
	status.Add("alerts", fmt.Sprint(len(firing[o.Cluster])))
	status.Faults = slices.Concat(status.Faults, faults, firing[o.Cluster])

	var others []string
	status.Others = map[string][]string{}
	for _, c := range o.Related(runner.IsWatched) {
		count, faults = answering(c.Name, targets[c.Name])
		if len(targets[c.Name]) == 0 {
			faults = []string{fmt.Sprintf("Prometheus does not watch %s yet: run `pgrun site.yml -l %s`", c.Name, o.Host.Name)}
		}
		others = append(others, fmt.Sprintf("%s (targets %s, alerts %d)", c.Name, count, len(firing[c.Name])))
		if c.InRun {
			status.Others[c.Name] = slices.Concat(faults, firing[c.Name])
		}
	}
	status.Add("also watches", strings.Join(others, ", "))
	return err
}

// withoutRemoved leaves out failures of targets that Prometheus no longer has: it keeps their last
// sample for two more intervals. If it does not say which it has, all count.
func (r *Role) withoutRemoved(ctx context.Context, o *runner.Observer, up []sample) []sample {
	if !slices.ContainsFunc(up, sample.down) {
		return up
	}
	var answer struct {
		Data struct{ ActiveTargets []target }
	}
	if err := r.api(ctx, o, "/api/v1/targets?state=active", &answer); err != nil {
		return up
	}
	active := map[target]bool{}
	for _, t := range answer.Data.ActiveTargets {
		active[t] = true
	}
	return slices.DeleteFunc(up, func(s sample) bool {
		return s.down() && !active[target{targetLabels{s.Labels["cluster"], s.Labels["job"], s.Labels["instance"]}}]
	})
}

type target struct{ Labels targetLabels }

type targetLabels struct{ Cluster, Job, Instance string }

// answering counts the targets of a cluster that answer, and has a fault for the others.
func answering(cluster string, targets []sample) (count string, faults []string) {
	var silent []string
	for _, s := range targets {
		if s.down() {
			silent = append(silent, named(cluster, s.Labels)+s.Labels["job"]+" of "+s.Labels["instance"])
		}
	}
	if len(silent) > 0 {
		faults = []string{"Prometheus gets no metrics from " + strings.Join(silent,
			", ") + ": see whether they run, and run site.yml"}
	}
	return fmt.Sprintf("%d of %d", len(targets)-len(silent), len(targets)), faults
}

// whose returns the cluster for which a target or an alert is told. What belongs to no other one
// is told for that of the monitor host: an alert of the operator's may have no cluster.
func whose(v *runner.View, labels map[string]string) string {
	if slices.ContainsFunc(v.Related(runner.IsWatched), func(c runner.Watched) bool {
		return c.Name == labels["cluster"]
	}) {
		return labels["cluster"]
	}
	return v.Cluster
}

// named returns a prefix for what is told for one cluster and belongs to another. Prometheus watches
// a cluster that has left the inventory until site.yml runs.
func named(cluster string, labels map[string]string) string {
	if other := labels["cluster"]; other != "" && other != cluster {
		return "(cluster " + other + ") "
	}
	return ""
}

// Record writes the metrics of a run, on hosts that are watched.
func (r *Role) Record(ctx context.Context, h modules.Host, last runner.LastRun) error {
	if found, err := modules.Lookup(ctx, h, TextFiles+last.Suffix); err != nil || found == nil {
		return err
	}
	failed := 0
	if last.Failed {
		failed = 1
	}
	var text strings.Builder
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace
	for _, m := range []struct {
		name, help string
		value      int64
	}{
		{"pgrun_run_end_timestamp_seconds", "When the last run of pgrun ended here.", last.Ended.Unix()},
		{"pgrun_run_changed_steps", "How many steps it changed.", int64(last.Changed)},
		{"pgrun_run_failed", "Whether it failed, or lost its connection.", int64(failed)},
	} {
		fmt.Fprintf(&text, "# HELP %[1]s %[2]s\n# TYPE %[1]s gauge\n%[1]s{user=\"%[3]s\",playbook=\"%[4]s\"} %[5]d\n",
			m.name, m.help, escape(last.User), escape(last.Playbook), m.value)
	}
	return h.WriteFile(ctx, modules.Content{Path: TextFiles + last.Suffix + "/pgrun_run.prom",
		Data: []byte(text.String()), Attributes: modules.Root(0o644)})
}
