package pgmonitor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgmonitor/alerts"
	"github.com/pgrun/pgrun/runner"
)

// alerts returns the file of rules for all clusters that the host watches.
func (r *Role) alerts(ctx context.Context, o *runner.Observer) (string, error) {
	var clusters []alerts.Cluster
	for _, w := range watched(o.View) {
		age, err := r.backupAge(ctx, o, w.Hosts)
		if err != nil {
			return "", err
		}
		clusters = append(clusters, describe(w, age))
	}
	return alerts.Text(alerts.Of(clusters...))
}

// describe returns what the alerts of a cluster depend on.
func describe(w runner.Watched, backupAge time.Duration) alerts.Cluster {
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

// backupAge is that of the host with the fewest backups.
func (r *Role) backupAge(ctx context.Context, o *runner.Observer, hosts []runner.Peer) (time.Duration, error) {
	if r.BackupMaxAge > 0 {
		return r.BackupMaxAge, nil
	}
	schedules := map[string][]string{} // most hosts have the same
	for _, p := range hosts {
		for _, claims := range p.Claims {
			schedules[strings.Join(claims.Backups, "\n")] = claims.Backups
		}
	}
	var most time.Duration
	for _, calendars := range schedules {
		age, err := BackupAge(ctx, o, calendars)
		if err != nil {
			return 0, err
		}
		most = max(most, age)
	}
	return most, nil
}

// begun is a line of `systemd-analyze calendar` with a time at which a timer starts something.
var begun = regexp.MustCompile(`(?m)^ +(?:Next|Iter)[^:]*: \w+ (\S+ \S+) UTC$`)

const (
	// backupTakes is the time in which a backup should be complete.
	backupTakes = 2 * time.Hour
	// looked is how many times of each timer are looked at: a week, if it is every hour.
	looked = "200"
)

// BackupAge returns how old the newest backup may be where timers with these calendars take
// them: the longest time between two of them, and what a backup takes. 0 is any age.
func BackupAge(ctx context.Context, r modules.Reader, calendars []string) (time.Duration, error) {
	if len(calendars) == 0 {
		return 0, nil
	}
	// From a fixed day on, so that the answer is always the same.
	argv := append([]string{"systemd-analyze", "calendar", "--iterations=" + looked, "--base-time=2024-01-01 UTC",
		"--"}, calendars...)
	out, err := r.Query(ctx, modules.Command{Argv: argv, Env: []string{"TZ=UTC"}})
	if err != nil {
		return 0, fmt.Errorf("times of the backups: %w", err)
	}
	var all []time.Time
	var known time.Time // the times of all timers are known until then
	for _, timer := range strings.Split(string(out.Stdout), "Normalized form:")[1:] {
		var last time.Time
		for _, found := range begun.FindAllStringSubmatch(timer, -1) {
			if last, err = time.Parse(time.DateTime, found[1]); err != nil {
				return 0, fmt.Errorf("times of the backups: %w", err)
			}
			all = append(all, last)
		}
		if known.IsZero() || !last.IsZero() && last.Before(known) {
			known = last
		}
	}
	slices.SortFunc(all, time.Time.Compare)
	var longest time.Duration
	for i := 1; i < len(all) && !all[i].After(known); i++ {
		longest = max(longest, all[i].Sub(all[i-1]))
	}
	if longest == 0 {
		return 0, nil // a time that does not come again
	}
	return longest + backupTakes, nil
}

// synchronous tells the monitor hosts whether commits should wait for a standby. Neither Patroni's
// metrics nor PostgreSQL tell a mode that is off from a standby that is missing.
func synchronous(v *runner.View) modules.File {
	const name = "pgrun_synchronous_mode"
	value := "0"
	if mode := rest.SynchronousMode(v); mode != "" && mode != "off" && rest.Undelayed(v) > 1 {
		value = "1"
	}
	return modules.File{
		Path: TextFiles + "/synchronous.prom", Attributes: modules.Root(0o644),
		Content: gauge(name, "Whether the inventory wants a synchronous standby.") + name + " " + value + "\n" + delay(v),
	}
}

// delay tells that the host is a delayed replica. It does not come from PostgreSQL's exporter, whose
// role a new delayed replica gets only after the delay.
func delay(v *runner.View) string {
	const name = "pgrun_replay_delay_seconds"
	d := rest.Delay(v.Host)
	if d == 0 {
		return ""
	}
	return gauge(name, "By how much the inventory delays this replica.") +
		fmt.Sprintf("%s{member=%q} %g\n", name, v.Host.Name, d.Seconds())
}
