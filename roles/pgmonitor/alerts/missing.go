package alerts

import (
	"fmt"
	"time"
)

// walMissing is about holes in the WAL that the repositories have. The next backup passes them, and
// ends the first alert. The cluster can still not be restored to the moments in between, and nothing
// helps that: the second alert tells it for a day, also of a hole that was seen only after a backup.
func walMissing(hosts string) []Alert {
	now := `max by (cluster, repository) (pgrun_backup_wal_missing_segments{` + hosts + `})`
	// There may have been no look just a day ago.
	yesterday := `max by (cluster, repository) (last_over_time(pgrun_backup_wal_missing_segments{` + hosts + `}[6h] offset 1d))`
	return []Alert{
		{
			Name: "WALMissing", Severity: Critical, For: time.Minute,
			Expression: `max by (cluster, repository) (pgrun_backup_wal_missing_since_last_segments{` + hosts + `}) > 0`,
			Summary:    "The repository {{ $labels.repository }} lacks WAL that {{ $labels.cluster }} wrote after the last backup (files: {{ $value }})",
			Meaning:    "A restore from that repository ends at the missing WAL, until there is another backup.",
			Runbook: "If backups are scheduled, one is taken at once, at most every six hours: from its end on, the cluster can be restored again, and the alert ends within an hour. If it does not, run `pgrun backup.yml`, and read what it reports. " +
				"If the disk of the repository has lost files, replace it, and run `pgrun backup.yml -e type=full`. If the former leader is down, it may have the WAL, and archives it when it is back.",
		},
		{
			Name: "RestoreGap", Severity: Warning, For: time.Minute,
			Expression: fmt.Sprintf(`%[1]s - (%[2]s or 0 * %[1]s) > 0`, now, yesterday),
			Summary:    "Since yesterday the repository {{ $labels.repository }} lacks WAL of {{ $labels.cluster }} (files: {{ $value }})",
			Meaning:    "From that repository the cluster cannot be restored to the moments between the missing WAL and the backup after it.",
			Runbook:    "Another repository may have the WAL. See that the disk of this one is sound: `pgrun backup-verify.yml` tries its newest backup. This alert ends after a day.",
		},
		{
			Name: "WALNotChecked", Severity: Warning, For: 15 * time.Minute, // a host that was down looks again soon
			Expression: `time() - max by (cluster, repository) (pgrun_backup_wal_looked_timestamp_seconds{` + hosts + `}) > 10800`,
			Summary:    "For {{ $value | humanizeDuration }} nobody could see whether the repository {{ $labels.repository }} lacks WAL of {{ $labels.cluster }}",
			Meaning:    "If WAL is missing there, no alert tells it.",
			Runbook:    "`journalctl -u pgrun-missing-wal` says why, on the backup host, or on the leader if there is none. On a guest, the unit is pgrun-missing-wal-CLUSTER. See that the repository can be reached.",
		},
	}
}
