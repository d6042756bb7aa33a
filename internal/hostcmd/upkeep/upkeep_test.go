package upkeep

import (
	"fmt"
	"io"
	"os"
	"path"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLogLimit(t *testing.T) {
	for _, c := range []struct {
		name, filename string
		files          string // NAME:BYTES:DAYS, under a limit of 100 bytes
		want           string
	}{
		{"within", "p-%a.log", "p-Mon.json:80:30 p-Tue.json:20:0", "p-Mon.json p-Tue.json"},
		{"oldest first", "p-%a.log", "p-Sun.json:50:2 p-Mon.json:50:1 p-Tue.json:9:0", "p-Mon.json p-Tue.json"},
		{"open files stay", "p-%a.log", "p-Tue.log:1:1 p-Tue.json:900:0", "p-Tue.json-0946684800 p-Tue.log reopened"},
		{"rotated", "p-%a.log", "p-Tue.json-0946684800:900:1 p-Tue.json:1:0", "p-Tue.json"},
		{"a week old", "p-%a.log", "p-Tue.json-0946684800:1:8", ""},
		{"dates stay", "p-%F.log", "p-1999-01-01.csv-0946684800:1:8", "p-1999-01-01.csv-0946684800"},
		{"another server's", "p-%a.log", "p-17-main.log:900:9 p-Tue.log:1:0", "p-17-main.log p-Tue.log"},
		{"among data", "%d", "1259:900:9 a.b.json:900:9 01.json:1:0", "01.json 1259 a.b.json"},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			for file := range strings.FieldsSeq(c.files) {
				var name string
				var size, days int
				_, err := fmt.Sscan(strings.ReplaceAll(file, ":", " "), &name, &size, &days)
				must(t, err)
				must(t, os.WriteFile(path.Join(dir, name), make([]byte, size), 0o600))
				must(t, os.Chtimes(path.Join(dir, name), time.Time{}, time.Now().AddDate(0, 0, -days)))
			}
			must(t, logLimiter{
				log: hostlog.ServerLog{Directory: dir, Filename: c.filename}, maxBytes: 100, out: io.Discard,
				reopen: func() error { return os.WriteFile(dir+"/reopened", nil, 0o600) },
			}.enforce())
			entries, err := os.ReadDir(dir)
			must(t, err)
			var left []string
			for _, entry := range entries {
				left = append(left, entry.Name())
			}
			if got := strings.Join(left, " "); got != c.want {
				t.Errorf("%s: %q is left, want %q", c.name, got, c.want)
			}
		})
	}
}

// putChildren replaces the children of process 7. Each is "STATE TICKS TITLE".
func putChildren(t *testing.T, proc, children string) {
	for i, child := range strings.Split(children, ",") {
		dir := path.Join(proc, strconv.Itoa(10+i))
		must(t, os.RemoveAll(dir))
		if f := strings.SplitN(child, " ", 3); len(f) == 3 {
			must(t, os.Mkdir(dir, 0o700))
			must(t, os.WriteFile(dir+"/stat", []byte("1 (postgres) "+f[0]+" 7 0 0 0 0 0 0 0 0 0 "+f[1]+" 0"), 0o600))
			must(t, os.WriteFile(dir+"/cmdline", []byte("postgres: c: "+f[2]+" \x00"), 0o600))
		}
	}
}

func TestOnlyAStuckShutdownIsEnded(t *testing.T) {
	const idle = "S 1 checkpointer"
	for name, c := range map[string]struct {
		status, first, later string
		isStale, isEnded     bool
	}{
		"stuck":               {status: "stopping", first: idle + ",S 1 logger,S 1 io worker 0", isEnded: true},
		"running":             {status: "ready", first: idle},
		"another server":      {status: "stopping", first: idle, isStale: true},
		"shutdown checkpoint": {status: "stopping", first: idle + " performing shutdown checkpoint"},
		"slow disk":           {status: "stopping", first: "D 1 checkpointer"},
		"frozen":              {status: "stopping", first: "T 1 checkpointer"},
		"writing":             {status: "stopping", first: idle, later: "S 2 checkpointer"},
		"archiving":           {status: "stopping", first: "S 1 archiver"},
		"slow replica":        {status: "stopping", first: idle + ",S 1 walsender"},
		"a backend just left": {status: "stopping", first: idle + ",S 1 app", later: idle + ","},
	} {
		synctest.Test(t, func(t *testing.T) {
			var isEnded bool
			s := server{proc: procfs.Dir(t.TempDir()), data: t.TempDir(), signal: func(pid int, signal syscall.Signal) error {
				isEnded = pid == 7 && signal == syscall.SIGQUIT
				return nil
			}}
			must(t, os.WriteFile(s.data+"/postmaster.pid", []byte("7\n\n\n\n\n\n\n"+c.status+"\n"), 0o600))
			must(t, os.Mkdir(s.proc.Path(7, ""), 0o700))
			if !c.isStale {
				must(t, os.Symlink(s.data, s.proc.Path(7, "cwd")))
			}
			putChildren(t, string(s.proc), c.first)
			if c.later != "" {
				defer time.AfterFunc(idleTime-time.Millisecond, func() { putChildren(t, string(s.proc), c.later) }).Stop()
			}
			must(t, s.endStuckShutdown(t.Context(), io.Discard))
			if isEnded != c.isEnded {
				t.Errorf("%s: ended is %v", name, isEnded)
			}
		})
	}
}
