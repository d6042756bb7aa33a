package pgmonitor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/guard/plaintext"
	"github.com/pgrun/pgrun/internal/service/alerts"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/packaged"
	"github.com/pgrun/pgrun/roles/internal/status/unitstatus"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// Actions returns the role's actions. Upgrades run on all hosts at once, since no client depends on these services.
func (r *Role) Actions() []runner.Action {
	return []runner.Action{
		{Name: "status", Wanted: r.Wanted, Show: r.showStatus},
		r.startableAction(),
		{Name: "download", Wanted: func(v *runner.View) bool { return !v.Host.Guest() }, Do: r.downloadPackages},
		{Name: "upgrade", Wanted: r.Wanted, Do: r.upgradePackages},
		// For rotate-ca.yml. The exporters reload new certificates automatically.
		{Name: "reload", Wanted: r.Wanted, Do: func(ctx context.Context, t *runner.Target) error {
			return t.Ensure(ctx,
				certificateMetrics(t.View))
		}},
		{Name: plaintext.EnableAction, Wanted: watchesMemberTLS, Do: writeTargets},
		{Name: "introduce", Wanted: watchesRotation, Do: writeOtherCAs},
		{Name: "forget", Wanted: watchesRotation, Do: dropOldCAs},
	}
}

// upgradedPackages returns all that the role has on hold. A new host has nothing: it is left to site.yml.
func (r *Role) upgradedPackages(ctx context.Context, o *runner.Observer) (apt.Packages, error) {
	all, err := r.hostPackages(ctx, o)
	if err != nil {
		return all, err
	}
	installed, err := apt.InstalledPackages(ctx, o)
	if !slices.ContainsFunc(all.Names, func(name string) bool { return installed[name].Installed() }) {
		return apt.Packages{}, err
	}
	if r.Grafana && isMonitorHost(o.View) && installed[grafana].Installed() {
		all.Names, all.Services = append(all.Names, grafana), append(all.Services, grafanaUnit)
	}
	return all, nil
}

func (r *Role) downloadPackages(ctx context.Context, t *runner.Target) error {
	packages, err := r.upgradedPackages(ctx, t.Observer)
	if err != nil || len(packages.Names) == 0 {
		return err
	}
	packages.Latest, packages.Fetch = true, true
	return t.Ensure(ctx, apt.Lists{MaxAge: time.Hour}, packages)
}

// upgradePackages upgrades the packages and then reapplies the role, because the exporters' flags differ between
// versions.
func (r *Role) upgradePackages(ctx context.Context, t *runner.Target) error {
	packages, err := r.upgradedPackages(ctx, t.Observer)
	if err != nil || len(packages.Names) == 0 {
		return err
	}
	packages.Latest = true
	if err := t.Ensure(ctx, packaged.Install(t.View, packages)); err != nil {
		return err
	}
	return r.Apply(ctx, t)
}

// showStatus reports services that are down. On a monitor host it also reports missing metrics and firing alerts.
func (r *Role) showStatus(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	var status runner.Status
	expected, err := r.expectedExporters(ctx, o)
	if err != nil {
		return status, err
	}
	if len(expected) < len(r.neededExporters(o.View)) {
		status.Add("PgBouncer's exporter", "no package")
	}
	for _, e := range expected {
		down, err := unitstatus.DownAs(ctx, o, e.title, e.unitName(o.View)+".service",
			runner.Finding{Code: fault.ServiceDown, Layer: runner.LayerMonitoring})
		if err != nil {
			return status, err
		}
		status.AddFindings(down.Findings...)
	}
	if !isMonitorHost(o.View) {
		return status, nil
	}
	for _, s := range []service.Service{r.prometheusService(), r.alertmanagerService()} {
		down, err := unitstatus.Down(ctx, o, s.Title, s.Unit.Name+".service")
		if err != nil || len(down.Findings) > 0 {
			status.AddFindings(down.Findings...)
			return status, err
		}
	}
	return status, r.addPrometheusStatus(ctx, o, &status)
}

// sample is an element of a Prometheus query result.
type sample struct {
	Labels map[string]string `json:"metric"`
	Value  [2]any            `json:"value"`
}

func (s sample) isDown() bool { return s.Value[1] == "0" }

func (r *Role) queryPrometheus(ctx context.Context, reader modules.Reader, expression string) ([]sample, error) {
	var answer struct {
		Data struct{ Result []sample }
	}
	err := r.getAPI(ctx, reader, "/api/v1/query?query="+url.QueryEscape(expression), &answer)
	return answer.Data.Result, err
}

// firingAlerts returns the firing alerts, by cluster.
func (r *Role) firingAlerts(ctx context.Context, o *runner.Observer) (map[string][]runner.Finding, error) {
	var answer struct {
		Data struct {
			Alerts []struct {
				State       string
				Labels      map[string]string
				Annotations map[string]string
			}
		}
	}
	list := map[string][]runner.Finding{}
	err := r.getAPI(ctx, o, "/api/v1/alerts", &answer)
	for _, a := range answer.Data.Alerts {
		if a.State == "firing" {
			cluster := owningCluster(o.View, a.Labels)
			name := clusterPrefix(cluster, a.Labels) + a.Labels["alertname"]
			f := runner.Finding{Code: fault.AlertFiring, Object: identifyAlert(a.Labels), Layer: runner.LayerMonitoring}
			f = f.With(name + ": " + a.Annotations["summary"])
			f = f.WithCure(alerts.Advise(a.Labels).Or(advice.Say(a.Annotations["runbook"])))
			list[cluster] = append(list[cluster], f)
		}
	}
	return list, err
}

// identifyAlert returns an alert's name, and the labels that tell it from others of that name.
func identifyAlert(labels map[string]string) string {
	var pairs []string
	for name, value := range labels {
		if name != "alertname" {
			pairs = append(pairs, name+"="+value)
		}
	}
	slices.Sort(pairs)
	return labels["alertname"] + "{" + strings.Join(pairs, ",") + "}"
}

// getAPI calls the Prometheus API on this host.
func (r *Role) getAPI(ctx context.Context, reader modules.Reader, path string, into any) error {
	answer, err := reader.Get(ctx, modules.Request{URL: fmt.Sprintf("http://127.0.0.1:%d%s", r.PrometheusPort, path)})
	if err != nil {
		return fmt.Errorf("cannot query Prometheus: %w", err)
	}
	if answer.Status == 503 {
		return errors.New("cannot query Prometheus, which is not ready yet: wait until it has replayed its WAL")
	}
	if answer.Status != 200 {
		return fmt.Errorf("status %d from Prometheus for %s", answer.Status, path)
	}
	if err := json.Unmarshal(answer.Body, into); err != nil {
		return fmt.Errorf("cannot parse the response of Prometheus: %w", err)
	}
	return nil
}

// nextScrape is how long Prometheus may take to notice that a target is back.
const nextScrape = 20 * time.Second

// addPrometheusStatus adds Prometheus's targets and alerts to the status. It lists each fault under the affected
// cluster. For clusters outside this run it gives only counts.
func (r *Role) addPrometheusStatus(ctx context.Context, o *runner.Observer, status *runner.Status) error {
	up, err := r.queryPrometheus(ctx, o, alerts.Up)
	if err != nil { // after a start, Prometheus first replays its log
		return runner.Finding{Code: fault.CheckFailed, Settles: nextScrape}.Wrap(err)
	}
	targets := map[string][]sample{}
	for _, s := range r.withoutRemoved(ctx, o, up) {
		host := s.Labels["instance"]
		if slices.Contains(o.LeftOut, host) && !slices.Contains(runner.Names(o.Peers()), host) {
			continue // this run has removed it
		}
		cluster := owningCluster(o.View, s.Labels)
		targets[cluster] = append(targets[cluster], s)
	}
	firing, err := r.firingAlerts(ctx, o)
	count, faults := countTargets(o.Cluster, targets[o.Cluster])
	down := lists.Count(targets[o.Cluster], sample.isDown)
	status.AddValues("targets", count, runner.Values{
		Figures: values.Figures{"targets": int64(len(targets[o.Cluster])), "targets_down": int64(down)},
	})
	status.AddValues("alerts", fmt.Sprint(len(firing[o.Cluster])), values.Figure("alerts", len(firing[o.Cluster])))
	for _, f := range faults {
		f.Settles, f.Hosts = nextScrape, runner.Names(o.Peers())
		status.AddFindings(f)
	}
	status.AddFindings(firing[o.Cluster]...)

	var others []string
	status.OtherFindings = map[string][]runner.Finding{}
	for _, c := range o.Watch.Clusters {
		count, faults = countTargets(c.Name, targets[c.Name])
		if len(targets[c.Name]) == 0 {
			faults = describeUnscraped("Prometheus does not watch "+c.Name+" yet", advice.Run("site.yml", "-l", o.Host.Name))
		}
		others = append(others, fmt.Sprintf("%s (targets %s, alerts %d)", c.Name, count, len(firing[c.Name])))
		if c.InRun {
			status.OtherFindings[c.Name] = slices.Concat(faults, firing[c.Name])
		}
	}
	names := lists.Map(o.Watch.Clusters, func(c runner.Watched) string { return c.Name })
	status.AddValues("also watches", strings.Join(others, ", "), values.List("clusters", names))
	return err
}

// withoutRemoved drops the "down" samples of targets that have been removed; Prometheus keeps their last sample for two
// more intervals. If the active targets cannot be fetched, it drops nothing.
func (r *Role) withoutRemoved(ctx context.Context, o *runner.Observer, up []sample) []sample {
	if !slices.ContainsFunc(up, sample.isDown) {
		return up
	}
	var answer struct {
		Data struct{ ActiveTargets []target }
	}
	if err := r.getAPI(ctx, o, "/api/v1/targets?state=active", &answer); err != nil {
		return up
	}
	active := map[target]bool{}
	for _, t := range answer.Data.ActiveTargets {
		active[t] = true
	}
	return slices.DeleteFunc(up, func(s sample) bool {
		return s.isDown() && !active[target{targetLabels{s.Labels["cluster"], s.Labels["job"], s.Labels["instance"]}}]
	})
}

type target struct{ Labels targetLabels }

type targetLabels struct{ Cluster, Job, Instance string }

func describeUnscraped(what string, cure advice.Text) []runner.Finding {
	return []runner.Finding{runner.Finding{Code: fault.MetricsMissing, Layer: runner.LayerMonitoring}.Cure(what, cure)}
}

// countTargets counts a cluster's scrape targets that are up, and returns a fault for those that are down.
func countTargets(cluster string, targets []sample) (count string, faults []runner.Finding) {
	var down []string
	for _, s := range targets {
		if s.isDown() {
			down = append(down, clusterPrefix(cluster, s.Labels)+s.Labels["job"]+" of "+s.Labels["instance"])
		}
	}
	if len(down) > 0 {
		faults = describeUnscraped("Prometheus gets no metrics from "+strings.Join(down, ", "),
			advice.Say("check whether they run, and ").Run("site.yml"))
	}
	return fmt.Sprintf("%d of %d", len(targets)-len(down), len(targets)), faults
}

// owningCluster returns the cluster under which a target or an alert is reported. The default is the monitor host's
// cluster, since an operator's own alert may have no cluster label.
func owningCluster(v *runner.View, labels map[string]string) string {
	if slices.ContainsFunc(v.Watch.Clusters, func(c runner.Watched) bool {
		return c.Name == labels["cluster"]
	}) {
		return labels["cluster"]
	}
	return v.Cluster
}

// clusterPrefix returns "(cluster NAME) " if the labels name a cluster other than the given one, and "" otherwise.
func clusterPrefix(cluster string, labels map[string]string) string {
	if other := labels["cluster"]; other != "" && other != cluster {
		// That cluster has left the inventory, but Prometheus keeps watching it until site.yml runs.
		return "(cluster " + other + ") "
	}
	return ""
}

// Record writes the metrics of a run on monitored hosts.
func (r *Role) Record(ctx context.Context, h modules.Host, last runner.LastRun) error {
	if found, err := modules.Lookup(ctx, h, textfiles.Dir+last.Suffix); err != nil || found == nil {
		return err
	}
	failed := 0
	if last.Failed {
		failed = 1
	}
	var text strings.Builder
	for _, m := range []struct {
		name, help string
		value      int64
	}{
		{"pgrun_run_end_timestamp_seconds", "When the last run of pgrun ended here.", last.Ended.Unix()},
		{"pgrun_run_changed_steps", "How many steps it changed.", int64(last.Changed)},
		{"pgrun_run_failed", "Whether it failed, or lost its connection.", int64(failed)},
	} {
		fmt.Fprintf(&text, "# HELP %[1]s %[2]s\n# TYPE %[1]s gauge\n%[1]s{user=%[3]s,playbook=%[4]s} %[5]d\n",
			m.name, m.help, escape.Label(last.User), escape.Label(last.Playbook), m.value)
	}
	return h.WriteFile(ctx, modules.Content{Path: textfiles.Dir + last.Suffix + "/pgrun_run.prom",
		Data: []byte(text.String()), Attributes: modules.Root(0o644)})
}
