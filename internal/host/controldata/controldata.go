// Package controldata parses pg_controldata output.
package controldata

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/modules"
)

// States of a data directory.
const (
	ShutDown           = "shut down"
	ShutDownInRecovery = "shut down in recovery"
	ShuttingDown       = "shutting down"
	InProduction       = "in production"
)

// Control is the content of a data directory's pg_control. A field that was not printed is zero.
type Control struct {
	System     string // the system identifier
	State      string
	Checkpoint wal.LSN
	Redo       wal.LSN // where a recovery from that checkpoint begins
	Timeline   int     // of the latest checkpoint
	NextXID    string  // of the latest checkpoint, as epoch:xid
	// MinRecovery is the LSN up to which a replica must replay WAL to be consistent. MinRecoveryTimeline is its timeline.
	MinRecovery         wal.LSN
	MinRecoveryTimeline int
	SegmentBytes        int64
	Checksums           bool
	// Settings are the primary's limits that a replica must match, keyed by their names in postgresql.conf.
	Settings map[string]int
	// IsDamaged is true if the file is too short, or its CRC is wrong. The other fields then mean nothing. Read sets it,
	// also with an error.
	IsDamaged bool
}

// damage matches what pg_controldata reports of such a file. From version 17 on, the warning goes to stderr.
var damage = regexp.MustCompile(`CRC checksum does not match|: read \d+ of \d+`)

// Read runs pg_controldata on a data directory. bin is the directory of the PostgreSQL binaries.
func Read(ctx context.Context, r modules.Reader, bin, data string) (Control, error) {
	result, err := r.Query(ctx, modules.Command{
		Argv: []string{bin + "/pg_controldata", data}, Env: []string{"LC_ALL=C"}, User: "postgres",
	})
	if err != nil {
		return Control{IsDamaged: damage.MatchString(err.Error())}, err
	}
	control := Parse(string(result.Stdout))
	control.IsDamaged = damage.Match(result.Stdout) || damage.Match(result.Stderr)
	if control.System == "" {
		return control, fmt.Errorf("pg_controldata for %s printed no system identifier", data)
	}
	return control, nil
}

// LastTimeline returns the newest timeline that the data has reached, even if that has no checkpoint yet.
func (c Control) LastTimeline() int { return max(c.Timeline, c.MinRecoveryTimeline) }

// Parse parses the output of pg_controldata in the C locale.
func Parse(output string) Control {
	fields := map[string]string{}
	for line := range strings.Lines(output) {
		label, value, _ := strings.Cut(line, ":")
		fields[label] = strings.TrimSpace(value)
	}
	number := func(label string) int {
		n, _ := strconv.Atoi(fields[label])
		return n
	}
	control := Control{
		System:              fields["Database system identifier"],
		State:               fields["Database cluster state"],
		Timeline:            number("Latest checkpoint's TimeLineID"),
		NextXID:             fields["Latest checkpoint's NextXID"],
		MinRecoveryTimeline: number("Min recovery ending loc's timeline"),
		SegmentBytes:        int64(number("Bytes per WAL segment")),
		Checksums:           number("Data page checksum version") > 0,
		Settings:            map[string]int{},
	}
	control.Checkpoint, _ = wal.ParseLSN(fields["Latest checkpoint location"])
	control.Redo, _ = wal.ParseLSN(fields["Latest checkpoint's REDO location"])
	control.MinRecovery, _ = wal.ParseLSN(fields["Minimum recovery ending location"])
	for label, name := range map[string]string{
		"max_connections": "max_connections", "max_worker_processes": "max_worker_processes",
		"max_wal_senders": "max_wal_senders", "max_prepared_xacts": "max_prepared_transactions",
		"max_locks_per_xact": "max_locks_per_transaction",
	} {
		if fields[label+" setting"] != "" {
			control.Settings[name] = number(label + " setting")
		}
	}
	return control
}
