package fault

// Data.
const (
	// Vacuum has not frozen the old rows of a database for a billion transactions, or longer if
	// `autovacuum_freeze_max_age` is high. **At 2,144 million PostgreSQL refuses all writes, and a failover does not
	// help.**
	//
	// The fault names what holds vacuum back, such as an old transaction, a slot or a temporary table. Remove it,
	// vacuum the database, and run `status` again, since there may be a second obstacle. If writes are refused
	// already, ending a session does not drop its temporary table. Then follow the printed steps.
	XIDWraparound Code = "xid-wraparound"

	// Multixact IDs have reached the age of [xid-wraparound](#xid-wraparound), or their members use 75 % of their
	// space. At the limit, writes that share a row lock fail, as with foreign keys.
	MultixactWraparound Code = "multixact-wraparound"

	// An ascending sequence has used 95 % of its range, or of its column's; from 80 % it is a note. Change the
	// sequence and its columns to `bigint`.
	SequenceExhaustion Code = "sequence-exhaustion"

	// A session found an invalid page, a broken index or a missing data file. The fault stays for an hour, or until
	// the file is dropped or replaced. Check the disks. Reinitialize the member only if another member can read the
	// same data; otherwise restore a backup. For a broken index, use `REINDEX`.
	DataCorrupted Code = "data-corrupted"

	// A server has read a damaged page within 24 hours. Keep all backups, and check the hardware. If you repaired the
	// page by hand, `SELECT pg_stat_reset()` in that database clears the fault.
	ChecksumFailures Code = "checksum-failures"

	// A member has another glibc or ICU than the indexes on text were built with. A replica then
	// [serves no readers](system-upgrade.md#how-text-sorts) until all members have the same release. On the leader,
	// the indexes may miss rows: give all members the same release, and then reindex.
	CollationMismatch Code = "collation-mismatch"

	// A member with another glibc or ICU was promoted, and blocks the affected databases while it rebuilds their
	// indexes on text. If `REINDEX` fails, connect on that host as the system user postgres, and repair the rows or
	// drop the index. The rebuild is repeated every 10 s.
	CollationRebuild Code = "collation-rebuild"

	// The checkpointer or a subscription's worker failed 8 times in a minute, or autovacuum 3 times in 5 minutes. A
	// subscription that cannot reach its publisher gets 40 attempts. No client sees these errors, so repair the one
	// that the fault quotes.
	BackgroundErrors Code = "background-errors"
)
