package importer

import (
	"math"
	"testing"
)

func TestSequencesAdvanceWithinTheirLimits(t *testing.T) {
	const most = math.MaxInt64
	for name, c := range map[string]struct{ step, columnMax, last, used, want int64 }{
		"behind its column":   {1, most, 5, 700, 1_000_700},
		"keeps its remainder": {10, most, 3, 27, 10_000_023},
		"descending":          {-1, most, -5, -700, -1_000_700},
		"a narrow column":     {1, 32767, 1, 31767, 31867},
		"beyond its column":   {1, 32767, 40000, 40000, 40000},
		"at its maximum":      {1, most, -most, most, most},
		"near its minimum":    {-1, most, -1, -most + 100, -most + 90},
		"free-standing":       {1, 0, 8_000_000, 8_000_000, 16_000_000},
	} {
		s := sequence{Step: c.step, Min: -most, Max: most}
		if c.columnMax > 0 {
			s.Columns = []sequenceColumn{{Max: c.columnMax}}
		}
		if got, _ := s.advance(c.last, c.used); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
