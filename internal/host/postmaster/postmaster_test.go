package postmaster_test

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/modules/fake"
)

const (
	data    = "/var/lib/postgresql/17/orders"
	pidFile = data + "/postmaster.pid"
)

func TestReadLocal(t *testing.T) {
	for text, want := range map[string]postmaster.PIDFile{
		"":          {Exists: true},
		"\x00\x00":  {Exists: true},
		"-42\n/d\n": {Exists: true, PID: 42, IsSingleUser: true, DataDir: "/d"},
		"42\n/d\n1\n5433\n/run\n*\n  1  2\nready   \n": {
			Exists: true, PID: 42, DataDir: "/d", Port: "5433", Status: "ready",
		},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(dir+"/postmaster.pid", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := postmaster.ReadLocal(dir)
		if err != nil {
			t.Fatal(err)
		}
		if got != want {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}

// host fails to read one file, and counts the files that it reads.
type host struct {
	*fake.Host
	broken  string
	failure error
	reads   int
}

func (h *host) ReadFile(ctx context.Context, name string, limit int64) ([]byte, error) {
	if h.reads++; name == h.broken {
		return nil, h.failure
	}
	return h.Host.ReadFile(ctx, name, limit)
}

// newHost has servers on other data (41, 42), a backend on this data (43) if asked, and two other programs (7, 8).
func newHost(pid string, hasBackend bool) *host {
	h := &host{Host: fake.New()}
	if pid != "" {
		h.Put(pidFile, pid+"\n")
	}
	h.Put("/proc/7/comm", "bash\n")
	h.PutLink("/proc/7/cwd", data)
	h.Put("/proc/8/comm", "postgres_export\n")
	h.Put("/proc/41/comm", "postgres.distri\n")
	h.Put("/proc/42/comm", "postgres\n")
	h.PutLink("/proc/42/cwd", "/var/lib/postgresql/17/other")
	if hasBackend {
		h.Put("/proc/43/comm", "postgres\n")
		h.PutLink("/proc/43/cwd", "/mnt/disk/17/orders")
	}
	return h
}

func TestDoesAServerRun(t *testing.T) {
	for name, c := range map[string]struct {
		pid, broken         string
		failure             error
		hasBackend, isFound bool
		process             int
		findErr, processErr error
	}{
		"no file":               {},
		"running":               {pid: "43", hasBackend: true, isFound: true, process: 43},
		"single-user":           {pid: "-43", hasBackend: true, isFound: true, process: 43},
		"killed":                {pid: "99"},
		"PID of a shell":        {pid: "7"},
		"PID of the exporter":   {pid: "8"},
		"PID of another server": {pid: "42", isFound: true, process: 42},
		"behind a wrapper":      {pid: "41", isFound: true, process: 41},
		"backend, stale file":   {pid: "99", hasBackend: true, process: 43},
		"backend, no file":      {hasBackend: true, process: 43},
		"damaged file":          {pid: "x", findErr: postmaster.ErrNoPID},
		"just exited":           {pid: "42", broken: "/proc/42/comm", failure: syscall.ESRCH},
		"unreadable file": {
			pid: "42", broken: pidFile, failure: syscall.EIO, findErr: syscall.EIO, processErr: syscall.EIO,
		},
		"unreadable process": {
			pid: "42", broken: "/proc/42/comm", failure: syscall.EIO, findErr: syscall.EIO, processErr: syscall.EIO,
		},
	} {
		h := newHost(c.pid, c.hasBackend)
		h.broken, h.failure = c.broken, c.failure
		server, err := postmaster.Find(t.Context(), h, data)
		if !errors.Is(err, c.findErr) {
			t.Errorf("%s: Find: %v", name, err)
		}
		if (server != nil) != c.isFound || h.reads > 2 {
			t.Errorf("%s: Find returns %+v after %d reads", name, server, h.reads)
		}
		pid, err := postmaster.FindProcess(t.Context(), h, data)
		if !errors.Is(err, c.processErr) {
			t.Errorf("%s: FindProcess: %v", name, err)
		}
		if pid != c.process {
			t.Errorf("%s: FindProcess returns %d, want %d", name, pid, c.process)
		}
	}
}
