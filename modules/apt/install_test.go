package apt

import (
	"context"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Output of apt 3.0, with some lines omitted.
const aptOutput = `Reading package lists...
The following NEW packages will be installed:
  haproxy libjemalloc2 liblua5.4-0
1 upgraded, 3 newly installed, 0 to remove and 2 not upgraded.
Need to get 3000 kB/9.9 MB of archives.
After this operation, 73.3 MB of additional disk space will be used.
Get:1 http://deb.debian.org/debian trixie/main amd64 libjemalloc2 amd64 5.3.0-3 [274 kB]
Get:2 http://deb.debian.org/debian trixie/main amd64 haproxy amd64 3.0.11-1 [2.6 MB]
Get:3 http://deb.debian.org/debian trixie/main amd64 liblua5.4-0 amd64 5.4.7-1+b2 [126 kB]
Fetched 3000 kB in 2s (1500 kB/s)
Unpacking libjemalloc2:amd64 (5.3.0-3) ...
Unpacking haproxy (3.0.11-1) ...
Setting up libjemalloc2:amd64 (5.3.0-3) ...
`

func TestProgress(t *testing.T) {
	for _, c := range []struct {
		until, want string
		arriving    float64
	}{
		{"Need", "", 0},
		{"Get:1", "", 0},
		{"Get:2", "0 % downloaded", 0},
		{"Get:3", "0 % downloaded", 0},
		{"Get:3", "40 % downloaded", 1e6},
		{"Get:3", "90 % downloaded", 9e9}, // partial files from an earlier run count too
		{"Fetched", "90 % downloaded", 0},
		{"Unpacking haproxy", "10 % installed", 0},
		{"", "30 % installed", 0},
	} {
		log, _, _ := strings.Cut(aptOutput+"\x00", c.until+map[bool]string{true: "\x00"}[c.until == ""])
		if got := parseProgress(log, c.arriving); got != c.want {
			t.Errorf("before %q: got %q, want %q", c.until, got, c.want)
		}
	}
	for _, odd := range []string{"Get:", "Get:1 [", "Need to get", "Need to get x B/\nGet:1 a [1 B]", "1 upgraded, x", "0 upgraded, 0 newly installed\nUnpacking x"} {
		if got := parseProgress(odd, 0); got != "" {
			t.Errorf("%q: got %q", odd, got)
		}
	}
}

// logOnly is a Reader that provides only apt's log.
type logOnly struct {
	modules.Reader
	mu   sync.Mutex
	text string
}

func (l *logOnly) ReadFile(context.Context, string, int64) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.text == "" {
		return nil, fs.ErrNotExist
	}
	return []byte(l.text), nil
}

func (l *logOnly) ReadDir(context.Context, string) ([]string, error) { return nil, fs.ErrNotExist }

func TestAptProgressIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reported []string
		ctx := modules.WithStatus(t.Context(), func(status string) { reported = append(reported, status) })
		log := &logOnly{}
		stop := reportProgress(ctx, log)
		time.Sleep(1500 * time.Millisecond)
		log.mu.Lock()
		log.text = aptOutput
		log.mu.Unlock()
		time.Sleep(time.Second)
		stop()
		time.Sleep(time.Minute)
		if !slices.Equal(reported, []string{"30 % installed"}) {
			t.Errorf("reported %q", reported)
		}
	})
}
