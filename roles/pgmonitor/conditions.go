package pgmonitor

import (
	"context"
	"slices"
	"strings"
	"time"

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
