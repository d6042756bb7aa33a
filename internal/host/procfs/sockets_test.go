package procfs_test

import (
	"maps"
	"testing"

	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/modules/fake"
)

func TestListening(t *testing.T) {
	h := fake.New()
	const head = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
	h.Put("/proc/net/tcp", head+
		"   0: 0100007F:1388 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1\n"+
		"   2: 0B00000A:1389 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4715 1\n"+
		"   3: 0100007F:1389 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4716 1\n"+
		"   1: 0100007F:1389 0100007F:C000 01 00000000:00000000 00:00000000 00000000     0        0 4712 1\n")
	h.Put("/proc/net/tcp6", head+
		"   1: 00000000000000000000000001000000:1F49 00000000000000000000000000000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4717 1\n"+
		"   0: 00000000000000000000000000000000:1F48 00000000000000000000000000000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4713 1\n")
	h.Put("/proc/net/raw", head+
		"  112: 00000000:0070 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 4714 2 0000000000000000 0\n")
	for protocol, want := range map[string]map[int]procfs.Socket{
		"tcp": {5000: {"4711", true}, 5001: {"4715", false}, 8008: {"4713", false}, 8009: {"4717", true}}, "raw": {112: {"4714", false}}, "udp": {},
	} {
		if got, err := procfs.Listening(t.Context(), h, protocol); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: %v, %v, want %v", protocol, got, err, want)
		}
	}
}
