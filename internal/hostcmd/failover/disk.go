package failover

import (
	"context"
	"os"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
)

// A hung disk needs two witnesses, so that a slow one is left alone. The leader's watch reports that a write does not
// return, and the replicas see that no WAL arrives meanwhile.

// diskInterval is the time between two test writes, and how long one may take before it is reported.
const diskInterval = 4 * time.Second

// diskWatch runs on the leader.
type diskWatch struct {
	began     time.Time
	isPending atomic.Bool
}

// isHung starts a test write when one is due, and reports whether the last one is overdue.
func (d *diskWatch) isHung(data string) bool {
	if time.Since(d.began) < diskInterval {
		return false
	}
	if d.isPending.Swap(true) {
		return true
	}
	d.began = time.Now()
	go func() {
		defer d.isPending.Store(false)
		touchDirectory(data)
		touchDirectory(data + "/pg_wal")
	}()
	return false
}

// touchDirectory writes to a directory's disk without creating a file. An error is no hang: PostgreSQL meets it too.
func touchDirectory(path string) {
	_ = os.Chtimes(path, time.Now(), time.Time{})
	if directory, err := os.Open(path); err == nil {
		_ = directory.Sync()
		_ = directory.Close()
	}
}

// stallWatch runs on a replica.
type stallWatch struct {
	position rules.Position
	since    time.Time
	// revision is that of the leader's last report, which arrived at reportedAt.
	revision   int64
	reportedAt time.Time
}

// isStalled reports whether the leader has reported a hung disk for hangTime, and has sent no WAL in that time.
func (s *stallWatch) isStalled(ctx context.Context, m *member, c *cluster) bool {
	if c.reportOf(c.holder).Reason != ReasonDiskHung {
		*s = stallWatch{}
		return false
	}
	if revision := c.keys[reportsPrefix+c.holder].Revision; revision != s.revision {
		s.revision, s.reportedAt = revision, time.Now()
	}
	isOutdated := time.Since(s.reportedAt) > diskInterval // the leader's watch has stopped
	if own, err := m.web.readNode(ctx, m.ownURL("/patroni")); err != nil || isOutdated || own.position() != s.position {
		s.position, s.since = own.position(), time.Now()
	}
	return !s.since.IsZero() && time.Since(s.since) > hangTime
}
