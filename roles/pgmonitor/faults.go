package pgmonitor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/pgmonitor/alerts"
	"github.com/pgrun/pgrun/runner"
)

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
		faults = []string{"Prometheus gets no metrics from " + strings.Join(silent, ", ") + ": see whether they run, and run site.yml"}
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
