package archive

import (
	"strings"
	"testing"
)

func TestReplicaNeedsALeader(t *testing.T) {
	out, code := newServer(t, 1).runHelper("copy-replica", "--connstring=")
	if code == 0 || !strings.Contains(out, "no leader") {
		t.Errorf("%d: %s", code, out)
	}
}
