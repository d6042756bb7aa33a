package copyplan

import (
	"strings"
	"testing"
)

func TestACopyThatOutlastsTheWAL(t *testing.T) {
	for _, c := range []struct {
		slotMB, queueMB int64
		rateMB          int
		slot, queue     bool
	}{
		{1 << 20, 1 << 20, 0, false, false},
		{1 << 18, 1 << 20, 0, true, false},
		{1 << 20, 1 << 20, 50, true, true},
		{-1, 0, 1, false, false},
	} {
		got := Load{Size: 2e12, WALRate: 50e6, SlotMB: c.slotMB, queueMB: c.queueMB}.DescribeExcess("db1", c.rateMB)
		if strings.Contains(got, "max_slot_wal_keep_size") != c.slot || strings.Contains(got, "queue_max_mb") != c.queue {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
