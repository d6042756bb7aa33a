package pgmonitor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/service/alerts"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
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
		age, err := BackupAge(ctx, o, calendars)
		if err != nil {
			return 0, err
		}
		maxAge = max(maxAge, age)
	}
	return maxAge, nil
}

// elapseLine matches a line of `systemd-analyze calendar` with a time at which a timer fires.
var elapseLine = regexp.MustCompile(`(?m)^ +(?:Next|Iter)[^:]*: \w+ (\S+ \S+) UTC$`)

const (
	// backupDuration is the time allowed for a backup to complete.
	backupDuration = 2 * time.Hour
	// calendarIterations is how many firings of each timer are examined: a week's worth for an hourly timer.
	calendarIterations = "200"
)

// BackupAge returns how old the newest backup may be, given the calendar expressions of the backup timers. That is the
// longest gap between two backups, plus the time that a backup takes. 0 means no limit.
func BackupAge(ctx context.Context, r modules.Reader, calendars []string) (time.Duration, error) {
	if len(calendars) == 0 {
		return 0, nil
	}
	// Start from a fixed day, so that the result is stable.
	argv := append([]string{"systemd-analyze", "calendar", "--iterations=" + calendarIterations,
		"--base-time=2024-01-01 UTC",
		"--"}, calendars...)
	out, err := r.Query(ctx, modules.Command{Argv: argv, Env: []string{"TZ=UTC"}})
	if err != nil {
		return 0, fmt.Errorf("cannot evaluate the backup schedule: %w", err)
	}
	var all []time.Time
	var known time.Time // the firings of all timers are known up to this time
	for _, timer := range strings.Split(string(out.Stdout), "Normalized form:")[1:] {
		var last time.Time
		for _, found := range elapseLine.FindAllStringSubmatch(timer, -1) {
			if last, err = time.Parse(time.DateTime, found[1]); err != nil {
				return 0, fmt.Errorf("cannot evaluate the backup schedule: %w", err)
			}
			all = append(all, last)
		}
		if known.IsZero() || !last.IsZero() && last.Before(known) {
			known = last
		}
	}
	slices.SortFunc(all, time.Time.Compare)
	var maxGap time.Duration
	for i := 1; i < len(all) && !all[i].After(known); i++ {
		maxGap = max(maxGap, all[i].Sub(all[i-1]))
	}
	if maxGap == 0 {
		return 0, nil // the schedule does not repeat
	}
	return maxGap + backupDuration, nil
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
		Path: TextFiles + "/synchronous.prom", Attributes: modules.Root(0o644),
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
		fmt.Sprintf("%s{member=%q} %g\n", name, v.Host.Name, d.Seconds())
}
