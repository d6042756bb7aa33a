package alerts

import (
	"fmt"
	"time"
)

// walMissing returns the alerts for gaps in the WAL archive. The next backup resolves WALMissing, but the cluster can
// never be restored to a time inside the gap. RestoreGap therefore reports the gap for a day, even if it was detected
// only after a backup.
func walMissing(hosts string) []Alert {
	now := `max by (cluster, repository) (pgrun_backup_wal_missing_segments{` + hosts + `})`
	// The check may not have run exactly a day ago.
	yesterday := `max by (cluster, repository) (last_over_time(pgrun_backup_wal_missing_segments{` + hosts + `}[6h] offset 1d))`
	return []Alert{
		{
			Name: "WALMissing", Severity: Critical, For: time.Minute,
			Expression: `max by (cluster, repository) (pgrun_backup_wal_missing_since_last_segments{` + hosts + `}) > 0`,
			Summary:    "The repository {{ $labels.repository }} lacks WAL that {{ $labels.cluster }} wrote after the last backup (files: {{ $value }})",
			Meaning:    "A restore from that repository stops at the missing WAL, until there is another backup.",
			Runbook: "If backups are scheduled, one is taken at once, at most every six hours: the cluster can be restored " +
				"to any time after that backup, and the alert resolves within an hour. If it does not, run `pgrun backup.yml`, " +
				"and read what it reports. " +
				"If the disk of the repository has lost files, replace it, and run `pgrun backup.yml -e type=full`. If the former leader is down, it may have the WAL, and archives it when it is back.",
		},
		{
			Name: "RestoreGap", Severity: Warning, For: time.Minute,
			Expression: fmt.Sprintf(`%[1]s - (%[2]s or 0 * %[1]s) > 0`, now, yesterday),
			Summary:    "Since yesterday the repository {{ $labels.repository }} lacks WAL of {{ $labels.cluster }} (files: {{ $value }})",
			Meaning:    "From that repository the cluster cannot be restored to the moments between the missing WAL and the backup after it.",
			Runbook: "Another repository may have the WAL. Check this repository's disk: `pgrun backup-verify.yml` tests " +
				"its newest backup. This alert resolves after a day.",
		},
		{
			Name: "WALNotChecked", Severity: Warning, For: 15 * time.Minute, // a host that was down checks again soon
			Expression: `time() - max by (cluster, repository) (pgrun_backup_wal_looked_timestamp_seconds{` + hosts + `}) > 10800`,
			Summary: "For {{ $value | humanizeDuration }} pgrun could not check whether the repository {{ " +
				"$labels.repository }} lacks WAL of {{ $labels.cluster }}",
			Meaning: "If WAL is missing there, no alert reports it.",
			Runbook: "`pgrun logs --service pgbackrest --since 3h` shows why. " +
				"Make sure that the repository can be reached.",
		},
	}
}
