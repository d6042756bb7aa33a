package archive

import (
	"strings"
	"testing"
)

func TestRestoreGetsNoWALPastTheFork(t *testing.T) {
	const size, missing = 1 << 20, -1
	old, first := segmentName(1, 0, 5), segmentName(2, 0, 5)
	for name, c := range map[string]struct {
		requests []string
		kept     int // bytes of the last one
	}{
		"in place of the next timeline's": {[]string{first, old}, 0xA0},
		"two timelines back":              {[]string{segmentName(3, 0, 5), first, old}, 0xA0},
		"read again":                      {[]string{first, old, first, old}, 0xA0},
		"all of it diverged":              {[]string{segmentName(2, 0, 6), segmentName(1, 0, 6)}, missing},
		"before the fork":                 {[]string{segmentName(2, 0, 4), segmentName(1, 0, 4)}, size},
		"the old timeline is the target":  {[]string{old}, size},
		"after another request":           {[]string{first, "00000002.history", old}, size},
	} {
		t.Run(name, func(t *testing.T) {
			s, code := newServer(t, 0), 0
			s.writeFile("segment", strings.Repeat("w", size))
			s.writeFile("pg_wal/00000003.history", "1\t0/5000A0\tx\n\n2\t0/500100\tx\n")
			s.fakeProgram("pgbackrest", `case $6 in
00000001*) cp segment $7 ;; 00000002.history) printf '1\t0/5000A0\tx\n' >$7 ;; *) exit 1 ;; esac`)
			for _, request := range c.requests {
				_, code = s.runHelper("get-wal", "orders", "1", request, "pg_wal/RECOVERYXLOG")
			}
			if c.kept == missing {
				if code != exitMissing {
					t.Errorf("exit %d", code)
				}
				return
			}
			got := s.readFile("pg_wal/RECOVERYXLOG")
			if code != 0 || got != strings.Repeat("w", c.kept)+strings.Repeat("\x00", size-c.kept) {
				t.Errorf("exit %d, with %d of %d bytes kept", code, strings.Count(got, "w"), len(got))
			}
		})
	}
}
