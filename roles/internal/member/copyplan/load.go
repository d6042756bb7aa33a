package copyplan

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

// assumedRate, in bytes a second, copies 2 TB in about six hours.
const assumedRate = 100e6

// LoadQuery reads a Load, and needs no privileges. The rate of WAL is the average of the statistics, or that since the
// last checkpoint if it is higher: a new leader has no statistics. Neither counts less than a minute.
const LoadQuery = `SELECT pg_catalog.json_build_object(
'size', (SELECT pg_catalog.sum(pg_catalog.pg_database_size(oid)) FROM pg_catalog.pg_database
  WHERE pg_catalog.has_database_privilege(oid, 'CONNECT')),
'slot_mb', (SELECT setting::pg_catalog.int8 FROM pg_catalog.pg_settings
  WHERE name OPERATOR(pg_catalog.=) 'max_slot_wal_keep_size'),
'wal_rate', (SELECT pg_catalog.max(bytes OPERATOR(pg_catalog./)
    greatest(60, pg_catalog.date_part('epoch', pg_catalog.now() OPERATOR(pg_catalog.-) since)))
  FROM (SELECT wal_bytes AS bytes, coalesce(stats_reset, pg_catalog.pg_postmaster_start_time()) AS since
    FROM pg_catalog.pg_stat_wal
    UNION ALL SELECT pg_catalog.pg_wal_lsn_diff(CASE WHEN pg_catalog.pg_is_in_recovery()
      THEN pg_catalog.pg_last_wal_replay_lsn() ELSE pg_catalog.pg_current_wal_lsn() END, redo_lsn), checkpoint_time
    FROM pg_catalog.pg_control_checkpoint()) written));
`

// Load is what decides whether a server keeps its WAL for as long as its copy takes.
type Load struct {
	Size    int64   `json:"size"`
	WALRate float64 `json:"wal_rate"` // bytes a second
	SlotMB  int64   `json:"slot_mb"`  // -1 is no limit

	queueMB int64 // 0 without an archive
}

func warnOfLoad(ctx context.Context, t *runner.Target, maxRateMB int) {
	var load Load
	if err := member.Server(t.View).Query(ctx, t, "postgres", LoadQuery, nil, &load); err != nil {
		t.Skip(ctx, "WAL during a replica's copy", err.Error())
		return
	}
	if t.Host.Archive() != nil {
		var settings archive.Settings
		text, _ := t.ReadFile(ctx, "/etc/pgbackrest/archive.json", 0) // this run may be the first to write it
		_ = json.Unmarshal(text, &settings)
		load.queueMB = settings.QueueMB
	}
	if warning := load.DescribeExcess(t.Host.Name, maxRateMB); warning != "" {
		t.Warn("%s", warning)
	}
}

// DescribeExcess returns the warning for a copy that outlasts the limits of the server's WAL, or "".
func (l Load) DescribeExcess(server string, maxRateMB int) string {
	rate := assumedRate
	if maxRateMB > 0 {
		rate = min(rate, float64(maxRateMB<<20))
	}
	seconds := float64(l.Size) / rate
	written := int64(seconds * l.WALRate)
	var limits []string
	if l.SlotMB >= 0 && written > l.SlotMB<<20 {
		limits = append(limits, fmt.Sprintf("max_slot_wal_keep_size (%dMB), so the replica loses its slot, and can catch up "+
			"only from an archive", l.SlotMB))
	}
	if l.queueMB > 0 && written > l.queueMB<<20 {
		limits = append(limits, fmt.Sprintf("pgbackrest.queue_max_mb (%d), so WAL is dropped if the copy holds up the "+
			"archiver", l.queueMB))
	}
	if len(limits) == 0 {
		return ""
	}
	return fmt.Sprintf("a copy of %s takes about %s at %s, in which %s writes about %s of WAL. That outlasts %s. "+
		"Raise the limit for the copy if the WAL's disk has room, or copy at a quieter time", gauge.Bytes.Format(l.Size),
		duration.Rounded(time.Duration(seconds)*time.Second), gauge.Bytes.FormatRate(rate), server,
		gauge.Bytes.Format(written), strings.Join(limits, "; and "))
}
