package pgcodes

import (
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/fault"
)

// LongWait is the shortest wait that can be a fault. A pool is called full after the same time, so its cause is known
// by then.
const LongWait = 5 * time.Second

// Wait is what the table says about a wait event.
type Wait struct {
	Verdict
	// Alone is how long fewer than Count sessions must have waited. If it is 0, they are never a fault.
	Alone time.Duration
}

// IsReached reports whether so many sessions, of which the first has waited so long, are a fault.
func (w Wait) IsReached(count int, longest time.Duration) bool {
	return w.IsFault() && (count >= w.Count && longest >= w.Lasts || w.Alone > 0 && longest >= w.Alone)
}

// LookupWait judges the wait of a session. A type that the table lacks is treated like a wait inside the server.
func LookupWait(waitType, event string) (_ Wait, isKnown bool) {
	if waitType == "" {
		return Wait{}, true
	}
	for _, row := range listWaits() {
		if row.waitType == waitType && row.hasEvent(event) {
			return row.Wait, true
		}
	}
	return Wait{Verdict{fault.SessionsStuck, 3, LongWait}, time.Minute}, false
}

type waitRow struct {
	waitType string
	events   string // prefixes, separated by spaces; "" stands for the rest of the type
	Wait
}

// hasEvent ignores case, which PostgreSQL 17 changed in many names.
func (r waitRow) hasEvent(event string) bool {
	for prefix := range strings.FieldsSeq(r.events) {
		if strings.EqualFold(prefix, event[:min(len(prefix), len(event))]) {
			return true
		}
	}
	return r.events == ""
}

// listWaits returns the table. The first row that fits applies.
func listWaits() []waitRow {
	var ordinary Wait
	stuck := Wait{Verdict{fault.SessionsStuck, 3, LongWait}, time.Minute}
	remote := Wait{Verdict{fault.SessionsStuck, 3, 30 * time.Second}, 15 * time.Minute} // it may be a report elsewhere
	return []waitRow{
		{"Activity", "", ordinary}, // a background process without work
		{"Client", "", ordinary},

		{"Lock", "virtualxid", ordinary}, // CONCURRENTLY waits for older transactions, and keeps no client out
		{"Lock", "frozenid applytransaction", ordinary},
		{"Lock", "advisory userlock", Wait{Verdict{fault.LockQueue, 10, LongWait}, 0}}, // workers wait on purpose
		{"Lock", "", Wait{Verdict{fault.LockQueue, 3, LongWait}, 30 * time.Second}},

		{"IPC", "SyncRep", Wait{Verdict{fault.CommitsWaiting, 1, LongWait}, 0}},
		// The process that the others of a parallel query wait for is judged by its own wait.
		{"IPC", "BtreePage ExecuteGather Hash MessageQueue Parallel", ordinary},
		// Backups and other commands that wait for long work on purpose.
		{"IPC", "BackupWaitWalArchive CheckpointDone CheckpointStart Promote SafeSnapshot WalSummaryReady", ordinary},
		{"IPC", "RepackWorkerExport WaitForWal", ordinary},
		// The archive, replay and slots have checks of their own.
		{"IPC", "Archive Logical Recovery Replication RestoreCommand WalReceiver", ordinary},
		{"IPC", "AppendReady", remote},
		{"IPC", "", stuck},

		{"IO", "CopyFromRead CopyToWrite", ordinary}, // the other end may be a program
		// One such call may cover a gigabyte.
		{"IO", "DataFileImmediateSync DataFileSync DataFileTruncate CopyFile LogicalRewrite",
			Wait{Verdict{fault.DiskStalled, 10, LongWait}, 0}},
		{"IO", "", Wait{Verdict{fault.DiskStalled, 1, LongWait}, 0}},

		{"Timeout", "RegisterSyncRequest SpinDelay", stuck},
		{"Timeout", "", ordinary}, // pg_sleep, and throttling

		{"LWLock", "", Wait{Verdict{fault.SessionsStuck, 1, LongWait}, 0}},
		{"BufferPin", "", stuck},
		// From PostgreSQL 19 on, these replace BufferPin and the LWLock BufferContent.
		{"Buffer", "BufferCleanup", stuck},
		{"Buffer", "", Wait{Verdict{fault.SessionsStuck, 1, LongWait}, 0}},
		{"InjectionPoint", "", stuck},
		{"Extension", "", remote},
	}
}
