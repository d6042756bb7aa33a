package walscan

import (
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// record is a WAL record, as pg_waldump describes it.
type record struct {
	lsn     wal.LSN
	manager string // the resource manager, such as Heap
	kind    string // such as INSERT
	hasXID  bool
	time    time.Time // of a commit, an abort or PREPARE TRANSACTION
}

var (
	recordLine = regexp.MustCompile(`^rmgr: (\S+) +len \(rec/tot\):[^,]*, tx: +(\d+), lsn: (\S+), prev \S+, desc: (\S*)`)
	timestamp  = regexp.MustCompile(`(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{6}) UTC`)
)

// parseRecord parses a line of pg_waldump's output. It returns nil for a continuation line, which occurs when a name in
// a record contains a newline.
func parseRecord(line string) (*record, error) {
	if !strings.HasPrefix(line, "rmgr: ") {
		return nil, nil
	}
	fields := recordLine.FindStringSubmatch(line)
	if fields == nil {
		return nil, fmt.Errorf("pg_waldump printed an unexpected line: %.200q", line)
	}
	lsn, err := wal.ParseLSN(fields[3])
	if err != nil {
		return nil, err
	}
	r := &record{lsn: lsn, manager: fields[1], kind: fields[4], hasXID: fields[2] != "0"}
	if r.manager != "Transaction" {
		return r, nil
	}
	if stamp := timestamp.FindStringSubmatch(line); stamp != nil { // a second timestamp belongs to a replication origin
		r.time, err = time.Parse(time.DateTime, stamp[1])
	} else if r.endsTransaction() {
		err = fmt.Errorf("pg_waldump printed no timestamp in the line %.200q", line)
	}
	return r, err
}

// endsTransaction reports whether the record is a commit or abort. PostgreSQL compares only those records with
// recovery_target_time.
func (r record) endsTransaction() bool {
	return r.manager == "Transaction" && (strings.HasPrefix(r.kind, "COMMIT") || strings.HasPrefix(r.kind, "ABORT"))
}

// isHarmless reports whether the record is known to have no visible effect by itself, without a later commit.
func (r record) isHarmless() bool {
	switch r.manager {
	case "XLOG", "Standby", "Heap2", "Btree":
		return true
	case "Heap":
		return r.kind != "INPLACE" // DROP DATABASE uses INPLACE to mark its database invalid
	case "Database":
		// ALTER DATABASE SET TABLESPACE removes the old files after its commit, outside of a transaction.
		return r.kind == "DROP" && !r.hasXID
	}
	return false
}
