package pgbackrest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// stoppingServer has the program wal of a cluster with one repository. Its pgBackRest notes each try, and then runs the script.
func stoppingServer(t *testing.T, script string) backupHost {
	t.Helper()
	h, c := machine(), inventory(t, password)
	if steps, err := c.Apply(t, "db1", "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	b := backupHost{t, t.TempDir()}
	here := strings.NewReplacer("/run/postgresql", b.dir, "'10.0.0.31', 8432", listener(t), "$longest = 15", "$longest = 1")
	b.write("wal", here.Replace(h.Content("/etc/pgbackrest/wal")))
	b.write("pgbackrest", "#!/bin/sh\necho >>tries\n"+script)
	return b
}

func tries(dir string) int {
	text, _ := os.ReadFile(filepath.Join(dir, "tries")) // none is no try
	return len(text)
}

// PostgreSQL tries six times before it stops. With a full repository, a switchover kept clients from writing for two minutes.
func TestAServerThatStopsTriesOnce(t *testing.T) {
	b := stoppingServer(t, "[ -e room ] || exit 104")
	for _, x := range []struct {
		name, state string
		room        bool
		tries       int
	}{
		{"it runs", "ready", false, 3},
		{"it stops", "stopping", false, 1},
		{"it stops again, and the repository has room by now", "stopping", true, 3},
		{"it runs again", "ready", true, 3},
	} {
		earlier := time.Now().Add(-time.Minute)
		_ = os.Chtimes(filepath.Join(b.dir, "pgbackrest-failed"), earlier, earlier) // if it is there
		b.write("postmaster.pid", "1\n/data\n"+x.state+"\n")
		b.write("tries", "")
		if x.room {
			b.write("room", "")
		}
		for range 3 {
			if out, err := b.try("wal", "push", "pg_wal/"+segment(1, 0, 7)); (err == nil) != x.room {
				t.Errorf("%s: %v %s", x.name, err, out)
			}
		}
		if got := tries(b.dir); got != x.tries {
			t.Errorf("%s: %d tries, want %d", x.name, got, x.tries)
		}
	}
}

func TestAServerThatStopsEndsATryThatHangs(t *testing.T) {
	b := stoppingServer(t, "echo stopping >postmaster.pid; exec sleep 900") // longer than go test waits
	out, err := b.try("wal", "push", "pg_wal/"+segment(1, 0, 7))
	if err == nil {
		t.Fatalf("the segment counts as archived: %s", out)
	}
	if err.Error() != "exit status 1" {
		t.Errorf("%v %s", err, out)
	}
}

func TestAServerThatStopsTriesEachRepositoryOnce(t *testing.T) {
	a := newArchiver(t)
	a.write("bin/pgbackrest", "#!/bin/sh\ncase $1 in *backup2*) echo >>tries; exit 104 ;; esac\n")
	a.write("postmaster.pid", "1\n/data\nstopping\n")
	a.waits(1)
	for range 3 {
		a.expect("one is full", false, "")
	}
	if got := tries(a.dir); got != 1 {
		t.Errorf("%d tries", got)
	}
}
