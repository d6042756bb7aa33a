package inert_test

import (
	"fmt"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/inert"
)

func TestBuffersFitTheHost(t *testing.T) {
	for _, x := range []struct {
		limit, total, available, uncommitted int64 // GB
		overcommit, want                     string
	}{
		{0, 64, 48, 0, "0", "8192MB"},
		{0, 64, 4, 0, "0", "1024MB"},
		{0, 64, 48, 2, "2", "512MB"},
		{0, 64, 48, -1, "2", "128MB"},
		{2, 64, 48, 0, "0", "256MB"},
		{0, 1024, 900, 0, "0", "16384MB"},
		{0, 0, 0, 0, "", "128MB"},
	} {
		files := map[string]string{
			"/proc/sys/vm/overcommit_memory": x.overcommit + "\n",
			"/proc/meminfo": fmt.Sprintf("MemTotal:  %d kB\nMemAvailable: %d kB\nCommitLimit: %d kB\nCommitted_AS: %d kB\n",
				x.total<<20, x.available<<20, x.total<<20, (x.total-x.uncommitted)<<20),
		}
		got := inert.SizeBuffers(x.limit<<30, func(path string) ([]byte, error) { return []byte(files[path]), nil })
		if got != x.want {
			t.Errorf("%+v: got %s", x, got)
		}
	}
}
