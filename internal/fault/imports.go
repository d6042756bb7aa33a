package fault

// Imports.
const (
	// A database does not follow the source, or the first copy of a table keeps failing, usually after a
	// [schema change](import.md#schema-changes). WAL accumulates on the source meanwhile.
	ImportSubscriptionFailing Code = "import-subscription-failing"

	// A table has failed its [verification](import.md#how-the-copy-is-verified). The usual cause is a write on the
	// receiving side, such as a migration that ran on both sides. `-e recopy=true` copies the table again. For a
	// generated column whose function was replaced, use the printed `UPDATE` instead.
	ImportCopyDiffers Code = "import-copy-differs"

	// The copy waits for a transaction on the source that is older than 10 s. To create a slot, PostgreSQL waits for
	// all transactions that have written, in any database. The copy continues by itself afterwards.
	ImportCopyStalled Code = "import-copy-stalled"

	// The switchover has found a write to the source [after it had closed it](import.md#the-fence), and this cluster
	// lacks that change. Stop the writer, and repeat the change here. `status` does not see later writes; `-e
	// finish=true` does.
	ImportSourceWritten Code = "import-source-written"

	// The leader could not query the source within 2.5 s, so the lag is unknown. See also
	// [If the source is lost](import.md#if-the-source-is-lost).
	ImportSourceUnreachable Code = "import-source-unreachable"

	// The import's slots retain three quarters of `max_slot_wal_keep_size`: on the source or, after the switchover, in
	// this cluster. Without that limit there is no such fault, and the slots can fill the disk. Raise the limit if the
	// disk has room.
	ImportSlotNearLimit Code = "import-slot-near-limit"

	// A slot was dropped or invalidated, or did not survive a failover. **Do not create it again**, since the changes
	// in between would be missing. Before the switchover, run `import-undo.yml` and begin again. After the switchover,
	// a rollback would lose rows. `import-switchover.yml -e finish=true` then ends the import.
	ImportSlotLost Code = "import-slot-lost"

	// Reverse replication has stopped: the source cannot reach the leader, or lacks a schema change. The source's log
	// has the reason. WAL accumulates in this cluster meanwhile.
	ImportRollbackFailing Code = "import-rollback-failing"

	// A [switchover](import.md#the-switchover) or a rollback is running or was interrupted, and **both sides may block
	// connections**. Repeat its command. The fault also appears if
	// [a failover has lost the switchover](import.md#a-failover-right-after-it).
	ImportUnfinished Code = "import-unfinished"
)
