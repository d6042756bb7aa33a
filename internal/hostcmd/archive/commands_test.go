package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// TestMain also stands in for pgrun: exit codes, signals and exec can only be tested in a separate process.
func TestMain(m *testing.M) {
	settings := os.Getenv("TEST_ARCHIVER")
	if settings == "" {
		os.Exit(m.Run())
	}
	var a archiver
	if err := json.Unmarshal([]byte(settings), &a); err != nil {
		panic(err)
	}
	if os.Args[1] != helper.Prefix {
		prepareProcess()
	}
	code, err := exitCode(map[string]func([]string) error{
		"wal": a.runWAL, "push-all": a.pushAllFor, "archive-inherited": a.archiveInherited, "vacant": a.checkVacant,
		"copy-replica": a.copyReplica,
		helper.Prefix:  runPrefetchBatch,
		"get-wal":      func(args []string) error { return exitStatus(getWAL(args, 0)) },
	}[os.Args[1]](os.Args[2:]))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(code)
}

// server is a database host in one directory. The programs that the helper commands call there are fakes.
type server struct {
	*testing.T
	archiver
	dir string
}

// newServer returns a server with the given number of backup hosts, all reachable.
func newServer(t *testing.T, repositories int) *server {
	dir := t.TempDir()
	s := &server{t, archiver{
		Settings: Settings{Stanza: "orders", Member: "db1", Data: dir, QueueMB: 64},
		Locks:    dir + "/run", Spool: dir + "/spool", Logs: dir, Longest: 15, Overdue: 600,
	}, dir}
	for n := 1; n <= repositories; n++ {
		l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		host, port, _ := net.SplitHostPort(l.Addr().String())
		s.Repositories = append(s.Repositories, Repository{
			Number: n, Name: fmt.Sprint("backup", n), Host: host, Port: port, Hosted: true,
		})
	}
	s.writeFile("global/pg_control", "identity and more")
	return s
}

// closedPort returns a port on which nothing listens any more.
func closedPort(t *testing.T) string {
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

func (s *server) writeFile(name, text string) {
	s.Helper()
	path := filepath.Join(s.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o750), os.WriteFile(path, []byte(text), 0o750)); err != nil {
		s.Fatal(err)
	}
}

// readFile is "" for a file that is not there.
func (s *server) readFile(name string) string {
	text, _ := os.ReadFile(filepath.Join(s.dir, name))
	return string(text)
}

func (s *server) fakeProgram(program, script string) {
	s.writeFile("bin/"+program, "#!/bin/sh\n"+script+"\n")
}

// queueSegments queues the given number of 16 MB segments.
func (s *server) queueSegments(segments int) {
	s.Helper()
	if err := errors.Join(os.RemoveAll(s.dir+"/pg_wal"), os.RemoveAll(s.Spool)); err != nil {
		s.Fatal(err)
	}
	for i := range segments {
		s.addSegment(fmt.Sprintf("%024d", i+1), ".ready")
	}
}

func (s *server) addSegment(name, state string) {
	s.Helper()
	s.writeFile("pg_wal/"+name, "")
	if state != "" {
		s.writeFile("pg_wal/archive_status/"+name+state, "")
	}
	if err := os.Truncate(filepath.Join(s.dir, "pg_wal", name), 16<<20); err != nil {
		s.Fatal(err)
	}
}

func segmentName(timeline, log, number int) string {
	return fmt.Sprintf("%08X%08X%08X", timeline, log, number)
}

// buildCommand runs in the data directory, unless it has an absolute path: Patroni runs elsewhere.
func (s *server) buildCommand(args ...string) *exec.Cmd {
	settings, err := json.Marshal(s.archiver)
	if err != nil {
		s.Fatal(err)
	}
	c := exec.CommandContext(s.Context(), os.Args[0], args...)
	c.Env = append(os.Environ(), "TEST_ARCHIVER="+string(settings), "PATH="+s.dir+"/bin:"+os.Getenv("PATH"))
	if c.Dir = s.dir; filepath.IsAbs(args[len(args)-1]) {
		c.Dir = "/"
	}
	return c
}

func (s *server) runHelper(args ...string) (out string, code int) {
	c := s.buildCommand(args...)
	text, _ := c.CombinedOutput()
	return string(text), c.ProcessState.ExitCode()
}

// Without a limit or a repository, every segment would count as dropped or as archived.
func TestIncompleteSettingsArchiveNothing(t *testing.T) {
	s := newServer(t, 0)
	for _, text := range []string{
		"", "{}", `{"stanza": "orders", "queue_mb": 64}`, `{"stanza": "orders", "repositories": [{}, {}]}`,
	} {
		s.writeFile("archive.json", text)
		code, err := WAL().Run(context.Background(), []string{s.dir + "/archive.json", "push", "pg_wal/x"}, helper.Stdio{})
		if code != 1 || err == nil || !strings.Contains(err.Error(), "run site.yml to rewrite the file") {
			t.Errorf("%q: %d, %v", text, code, err)
		}
	}
}

func TestSettingsAreAStoredFormat(t *testing.T) {
	s := newServer(t, 0)
	s.writeFile("archive.json", `{"stanza": "orders", "member": "db1", "data": "/d", "wal": "/w", "queue_mb": 64,
		"repositories": [{"number": 1, "name": "backup1", "host": "10.0.0.31", "port": "8432", "hosted": true}]}`)
	const want = "&{{orders db1 /d /w 64 [{1 backup1 10.0.0.31 8432 true false}] <nil>} " +
		"/run/postgresql/pgbackrest /var/spool/pgbackrest /var/log/pgbackrest 15 600 2s []}"
	if a, err := loadArchiver(s.dir + "/archive.json"); err != nil || fmt.Sprint(a) != want {
		t.Errorf("%v, %v", a, err)
	}
}

// PostgreSQL signals the process group when it stops, and must not mistake the resulting exit for a normal one.
func TestSignalsKill(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGABRT} {
		for _, args := range [][]string{{"wal", "push", "pg_wal/x"}, {"get-wal", "orders", "1", "x", "y"}} {
			s := newServer(t, 1)
			s.fakeProgram("pgbackrest", "touch begun; exec sleep 900")
			c := s.buildCommand(args...)
			c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			for end := time.Now().Add(time.Minute); !osfile.Exists(s.dir+"/begun") && time.Now().Before(end); {
				time.Sleep(5 * time.Millisecond)
			}
			_ = syscall.Kill(-c.Process.Pid, signal)
			if err := c.Wait(); c.ProcessState.Sys().(syscall.WaitStatus).Signal() != signal {
				t.Errorf("%s, %s: %v", args[0], signal, err)
			}
		}
	}
}
