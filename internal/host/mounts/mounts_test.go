package mounts_test

import (
	"maps"
	"testing"

	"github.com/pgrun/pgrun/internal/host/mounts"
)

func TestParse(t *testing.T) {
	got := mounts.Parse(`21 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw,errors=remount-ro
22 21 8:16 / /hidden ro - ext4 /dev/sdb ro
23 22 8:32 / /hidden rw - ext4 /dev/sdc rw
24 21 8:1 /x\134y /my\040disk ro - ext4 /dev/sda1 rw
25 21 8:48 / /failed rw - ext4 /dev/sdd ro,errors=remount-ro
26 21 8:64 / /aborted rw - ext4 /dev/sde rw,errors=remount-ro,emergency_ro
27 21 cut
`)
	want := mounts.Table{
		"/":        {Device: "8:1", Root: "/"},
		"/hidden":  {Device: "8:32", Root: "/"},
		"/my disk": {Device: "8:1", Root: `/x\y`, IsReadOnly: true},
		"/aborted": {Device: "8:64", Root: "/", IsReadOnly: true},
		"/failed":  {Device: "8:48", Root: "/", IsReadOnly: true},
	}
	if !maps.Equal(got, want) || !got.Has("/failed") || got.Has("/failed/below") {
		t.Errorf("got %+v", got)
	}
}
