package alerts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	lastBackup = "pgrun_backup_last_success_timestamp_seconds"
	tooOld     = "BackupTooOld"
	month      = 31 * 24 * time.Hour
	runBackup  = "Run `pgrun backup.yml`, and read what it reports."
)

// backupAlerts returns the backup alerts, if the cluster has a repository.
func (c Cluster) backupAlerts() []Alert {
	switch {
	case !c.Backed:
		return nil
	case len(c.BackupHosts) == 0:
		return c.dropAgeAlert(c.backupsOfLeader())
	}
	return c.dropAgeAlert(c.backupsOfHosts())
}

// dropAgeAlert omits BackupTooOld if no backups are scheduled.
func (c Cluster) dropAgeAlert(list []Alert) []Alert {
	return slices.DeleteFunc(list, func(a Alert) bool { return c.BackupMaxAge == 0 && a.Name == tooOld })
}

// backupsOfHosts returns separate backup alerts for each backup host, since each host must have usable backups.
func (c Cluster) backupsOfHosts() []Alert {
	const on = " on {{ $labels.instance }}"
	// Ignore database hosts, which may have stale metrics from when they took the backups.
	hosts := c.joinMatchers(fmt.Sprintf(`instance=~"%s"`, strings.Join(c.BackupHosts, "|")))
	var list []Alert
	for _, host := range c.BackupHosts {
		// A host without metrics counts as having a backup: other alerts report the missing metrics.
		a := c.noBackup(fmt.Sprintf(`(%s{cluster="%[2]s", instance="%[3]s", type="any"} or 1 - up{cluster="%[2]s", instance="%[3]s", job="node"})`, lastBackup, c.Name, host), " on "+host)
		a.Labels["instance"] = host
		list = append(list, a)
	}
	return append(append(list, walMissing(hosts)...),
		walDropped(fmt.Sprintf(`min by (cluster) (%s{%s, type="any"})`, lastBackup, hosts)),
		c.backupTooOld(fmt.Sprintf(`max by (cluster, instance) (%s{%s, type="any"} > 0)`, lastBackup, hosts), on),
		backupFailed(fmt.Sprintf(`max by (cluster, instance) (pgrun_backup_last_failed{%s})`, hosts), on),
		Alert{
			// If there has been no restore test yet, the time counts from the host's first backup.
			Name: "BackupNotVerified", Severity: Warning, For: time.Hour,
			Expression: fmt.Sprintf(`time() - max by (cluster, instance) (pgrun_backup_verified_timestamp_seconds{%[1]s} > 0 or pgrun_backup_first_seen_timestamp_seconds{%[1]s} > 0) > 1296000`, hosts),
			Summary:    "No backup of {{ $labels.cluster }}" + on + " was restored for {{ $value | humanizeDuration }}",
			Meaning:    "It is unknown whether the backups can be restored.",
			Runbook:    "Run `pgrun backup-verify.yml`.",
		},
		Alert{
			Name: "BackupUseless", Severity: Critical, For: time.Minute,
			Expression: fmt.Sprintf(`max by (cluster, instance) (pgrun_backup_verify_failed{%s}) > 0`, hosts),
			Summary:    "A backup of {{ $labels.cluster }}" + on + " could not be restored",
			Meaning:    "The cluster may have no usable backup.",
			Runbook: "Run `pgrun backup-verify.yml`, and read what it reports. Take a full backup: `pgrun backup.yml -e " +
				"type=full`. Then run `pgrun backup-verify.yml` again: the alert resolves once a backup is restored successfully.",
		})
}

// backupsOfLeader returns the alerts for a cluster that has no backup hosts, so that its leader takes the backups. Such
// a cluster has no restore tests. After a failover, the new leader has no metrics until its first backup, so the alerts
// use the former leader's metrics until that backup is due.
func (c Cluster) backupsOfLeader() []Alert {
	last := func(labels string) string {
		return fmt.Sprintf(`max_over_time(%s{%s}[%ds])`, lastBackup, labels, int(cmp.Or(c.BackupMaxAge, month).Seconds()))
	}
	return append(walMissing(c.joinMatchers()),
		c.noBackup(last(fmt.Sprintf(`cluster="%s", type="any"`, c.Name)), ""),
		walDropped(`max by (cluster) (`+last(c.joinMatchers(`type="any"`))+`)`),
		c.backupTooOld(`max by (cluster) (`+last(c.joinMatchers(`type="any"`))+` > 0)`, ""),
		backupFailed(`max by (cluster) (`+c.selectMetric("pgrun_backup_last_failed")+` * on (cluster, instance) `+isPrimary+
			`)`, ""))
}

func (c Cluster) noBackup(last, where string) Alert {
	return Alert{
		Name: "NoBackup", Severity: Critical, For: time.Hour, Labels: map[string]string{"cluster": c.Name},
		Expression: "(count(" + last + " > 0) or vector(0)) < 1",
		Summary:    c.Name + " has no backup" + where,
		Meaning:    "Data that is deleted by mistake, or lost with the hosts, cannot be restored.",
		Runbook:    runBackup + " If the repository itself is gone, `pgrun site.yml` explains how to create a new one.",
	}
}

func (c Cluster) backupTooOld(last, where string) Alert {
	return Alert{
		Name: tooOld, Severity: Critical, For: 10 * time.Minute,
		Expression: fmt.Sprintf("time() - %s > %d", last, int(c.BackupMaxAge.Seconds())),
		Summary:    "The last backup of {{ $labels.cluster }}" + where + " is {{ $value | humanizeDuration }} old",
		Meaning:    "A restore needs all WAL since the last backup, so it keeps getting slower.",
		Runbook:    runBackup + " `systemctl list-timers` on the backup host, or on the leader if there is none, shows when the next one is due.",
	}
}

func backupFailed(failed, where string) Alert {
	return Alert{
		Name: "BackupFailed", Severity: Warning, For: time.Minute,
		Expression: failed + " > 0",
		Summary:    "The last backup of {{ $labels.cluster }}" + where + " has failed",
		Meaning:    "The previous backup is still available.",
		Runbook:    runBackup,
	}
}

// walDropped returns an alert that fires if WAL was dropped after the last backup. A restore from a later backup does
// not need that WAL.
func walDropped(last string) Alert {
	return Alert{
		Name: "WALDropped", Severity: Critical, For: time.Minute,
		Expression: "max by (cluster) (pgrun_wal_dropped_timestamp_seconds) - " + last + " > 0",
		Summary:    "WAL of {{ $labels.cluster }} was dropped {{ $value | humanizeDuration }} after the last backup: a repository lacks it",
		Meaning:    "From that repository, no moment between the dropped WAL and the next backup can be restored.",
		Runbook: "Make sure that the backup host runs and its disk has room. If backups are scheduled, one is taken " +
			"within an hour, at most every six hours. " + runBackup,
	}
}
