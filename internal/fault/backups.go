package fault

// The archive and backups.
const (
	// `archive_command` fails, or has not finished for 90 s. `pg_wal` grows, and a restore would lack the latest
	// commits. Repair the quoted error, and run `site.yml`.
	ArchivingFailed Code = "archiving-failed"

	// `archive_command` is not pgBackRest's. Take a backup after the repair.
	ArchiveCommandChanged Code = "archive-command-changed"

	// A segment in `pg_wal` is cut short, and holds up all later ones. After skipping it, take a backup.
	WALSegmentTruncated Code = "wal-segment-truncated"

	// WAL was [dropped instead of archived](backups.md#when-a-repository-fails-or-is-slow). No restore reaches the
	// present until the next backup.
	WALDropped Code = "wal-dropped"

	// The repository [lacks a WAL segment or a history file](backups.md#missing-wal). No restore reaches the present
	// until the next backup.
	ArchiveGap Code = "archive-gap"

	// Another server was promoted, and has archived a newer timeline than the leader's. **Restart no member** before
	// the printed switchover: it would follow that timeline and fail. If a replica has failed already, `status` prints
	// commands that set the timeline's files aside instead, in directories named `*.timeline-N`. Run all of them, in
	// their order. In S3 you move the files yourself. Keep them until you know that you need none of that server's
	// commits.
	ArchiveTimelineAhead Code = "archive-timeline-ahead"

	// No backup leads to the present data, and no other fault explains why. This is normal until the first backup
	// after a restore or a major upgrade has ended.
	RestoreImpossible Code = "restore-impossible"

	// Somebody ran `pgbackrest stop`, so nothing is archived or backed up.
	BackupStopFile Code = "backup-stop-file"

	// pgBackRest cannot read or list a repository. Repair the quoted error.
	RepositoryUnreadable Code = "repository-unreadable"

	// pgBackRest on a backup host has not answered the leader for 2 s, so no WAL reaches it.
	RepositoryUnresponsive Code = "repository-unresponsive" // Object is the backup host

	// A repository no longer has this cluster. Check `cluster.name` and the mount before you begin a new one.
	RepositoryEmpty Code = "repository-empty"

	// Files in the repository belong to root.
	RepositoryOwner Code = "repository-owner"

	// The repository has another cluster's backups under this name. Restore them with `restore.yml`, or move them out
	// of the repository.
	ForeignRepository Code = "foreign-repository"

	// The inventory has no repository for backups. [Add one](backups.md), or set `cluster.require_backups: false`.
	NoRepository Code = "no-repository"

	// A repository has no backup of the present data, or the files of its newest backup were deleted. After a
	// deletion, the next backup must be a full backup.
	BackupMissing Code = "backup-missing"

	// The newest backup is older than the schedule allows.
	BackupOverdue Code = "backup-overdue"

	// The last backup has failed. Repair the quoted error, and run `backup.yml`.
	BackupFailed Code = "backup-failed"

	// The newest backup has [damaged pages](restores.md#backups-with-damaged-pages). Repair the server, then take a
	// full backup.
	BackupDamaged Code = "backup-damaged"

	// A timer of the backup schedule is stopped.
	BackupTimerStopped Code = "backup-timer-stopped"

	// The last restore test has failed, so the backup may be unusable.
	RestoreTestFailed Code = "restore-test-failed"

	// A restore test was interrupted, which says nothing about the backup. `backup-verify.yml` deletes the test's
	// data, and tests again.
	RestoreTestUnfinished Code = "restore-test-unfinished"

	// Disk space is taken by the data from before a restore of over a week ago, by an abandoned restore, or by a copy
	// of `restore-copy.yml` that is stopped or a day old.
	RestoreLeftover Code = "restore-leftover"
)
