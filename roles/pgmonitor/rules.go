package pgmonitor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/service/alerts"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/runner"
)

// renderAlerts returns the rules file for all clusters that the host watches.
func (r *Role) renderAlerts(ctx context.Context, o *runner.Observer) (string, error) {
	var clusters []alerts.Cluster
	for _, w := range watchedClusters(o.View) {
		age, err := r.backupAge(ctx, o, w.Hosts)
		if err != nil {
			return "", err
		}
		clusters = append(clusters, describeCluster(w, age))
	}
	return alerts.Text(alerts.Of(clusters...))
}

// describeCluster returns the properties that a cluster's alerts depend on.
func describeCluster(w runner.Watched, backupAge time.Duration) alerts.Cluster {
	c := alerts.Cluster{Name: w.Name, BackupMaxAge: backupAge}
	for _, p := range w.Hosts {
		if p.In("backup") {
			c.BackupHosts = append(c.BackupHosts, p.Name)
		}
		c.Backed = c.Backed || p.Archive() != nil
		for _, claims := range p.Claims {
			for _, address := range claims.Shared {
				i := slices.IndexFunc(c.Shared, func(s alerts.Shared) bool { return s.Address == address })
				if i < 0 {
					i, c.Shared = len(c.Shared), append(c.Shared, alerts.Shared{Address: address})
				}
				c.Shared[i].Hosts = append(c.Shared[i].Hosts, p.Name)
			}
		}
	}
	return c
}

// backupAge returns the maximum backup age. If none is configured, it is derived from the host that takes backups least
// often.
func (r *Role) backupAge(ctx context.Context, o *runner.Observer, hosts []runner.Peer) (time.Duration, error) {
	if r.BackupMaxAge > 0 {
		return r.BackupMaxAge, nil
	}
	schedules := map[string][]string{} // most hosts have the same schedule
	for _, p := range hosts {
		for _, claims := range p.Claims {
			schedules[strings.Join(claims.Backups, "\n")] = claims.Backups
		}
	}
	var maxAge time.Duration
	for _, calendars := range schedules {
		age, err := alerts.BackupAge(ctx, o, calendars)
		if err != nil {
			return 0, err
		}
		maxAge = max(maxAge, age)
	}
	return maxAge, nil
}

// syncModeMetric exports whether commits should wait for a synchronous replica. The metrics of Patroni and PostgreSQL
// cannot distinguish "synchronous mode is off" from "the synchronous replica is missing".
func syncModeMetric(v *runner.View) modules.File {
	const name = "pgrun_synchronous_mode"
	value := "0"
	if mode := rest.SynchronousMode(v); mode != "" && mode != "off" && rest.Undelayed(v) > 1 {
		value = "1"
	}
	return modules.File{
		Path: textfiles.Dir + "/synchronous.prom", Attributes: modules.Root(0o644),
		Content: gaugeHeader(name, "Whether the inventory wants a synchronous standby.") + name + " " + value + "\n" +
			delayMetric(v),
	}
}

// delayMetric exports the delay of a delayed replica. PostgreSQL's exporter cannot report it at first: on a new delayed
// replica, the exporter's database role does not exist until the delay has passed.
func delayMetric(v *runner.View) string {
	const name = "pgrun_replay_delay_seconds"
	d := rest.Delay(v.Host)
	if d == 0 {
		return ""
	}
	return gaugeHeader(name, "By how much the inventory delays this replica.") +
		fmt.Sprintf("%s{member=%s} %g\n", name, escape.Label(v.Host.Name), d.Seconds())
}
