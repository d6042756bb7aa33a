package archive

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/prefetch"
)

func runPrefetchBatch(args []string) error {
	_, err := prefetch.Batch().Run(context.Background(), args[1:], helper.Stdio{})
	return err
}

// fakeArchiveGet serves the directories STANZA-REPOSITORY. It first runs the script before-single or before-batch.
const fakeArchiveGet = `stanza=${2#*=} from=${2#*=}-${3#*=} names=
for arg; do case $arg in --spool-path=*) in=${arg#*=}/archive/$stanza/in ;; 0*) names="$names $arg" ;; esac; done
if [ $1 = archive-get ]; then
	echo $from >>singles; . ./before-single
	exec cp $from/${names# } $arg 2>/dev/null
fi
echo $from >>batches; . ./before-batch
for name in $names; do
	cp $from/$name $in/$name.tmp || exec touch $in/$name.ok
	mv $in/$name.tmp $in/$name
done`

const (
	memberCommand, restoreCommand = "wal get", "get-wal orders 1,2"
	hangingBatch                  = "sleep 900 & echo $! >worker; wait"
)

// recovery has a shell in the place of PostgreSQL's startup process.
type recovery struct {
	*server
	command  string
	pid      int
	requests io.Writer
	codes    *bufio.Reader
}

// newRecovery returns one whose first repository has the segments from 1 to last.
func newRecovery(t *testing.T, command string, last int) *recovery {
	r := &recovery{server: newServer(t, 2), command: command}
	r.fakeProgram("pgbackrest", fakeArchiveGet)
	for _, name := range []string{"before-single", "before-batch", "pg_wal/archive_status/x.done"} {
		r.writeFile(name, "")
	}
	r.fillRepository("orders-1", "wal", 1, last)
	r.startProcess()
	return r
}

func forBothCommands(t *testing.T, last int, check func(*recovery)) {
	for _, command := range []string{memberCommand, restoreCommand} {
		t.Run(command, func(t *testing.T) { check(newRecovery(t, command, last)) })
	}
}

func (r *recovery) fillRepository(dir, content string, first, last int) {
	for n := first; n <= last; n++ {
		name := dir + "/" + segmentName(1, 0, n)
		r.writeFile(name, fmt.Sprint(content, n))
		if err := os.Truncate(r.dir+"/"+name, 1<<20); err != nil {
			r.Fatal(err)
		}
	}
}

func (r *recovery) startProcess() {
	c := r.buildCommand("-c", `while read -r args; do "$0" $args >&2; echo $?; done`)
	c.Path, c.Args, c.SysProcAttr = "/bin/sh", append(c.Args, os.Args[0]), &syscall.SysProcAttr{Setsid: true}
	r.requests, _ = c.StdinPipe()
	out, _ := c.StdoutPipe()
	if err := c.Start(); err != nil {
		r.Fatal(err)
	}
	r.pid, r.codes = c.Process.Pid, bufio.NewReader(out)
	r.Cleanup(func() {
		_ = c.Wait()
		r.awaitBatch()
	})
}

func (r *recovery) wantExit(name, to string, want int) {
	r.Helper()
	_ = os.Remove(r.dir + "/" + to)
	fmt.Fprintln(r.requests, r.command, name, to)
	if got, _ := r.codes.ReadString('\n'); got != fmt.Sprintln(want) {
		r.Fatalf("%s: exit %q, want %d", name, got, want)
	}
}

func (r *recovery) wantSegments(content string, first, last int) {
	r.Helper()
	for n := first; n <= last; n++ {
		r.wantExit(segmentName(1, 0, n), "pg_wal/RECOVERYXLOG", 0)
		got := r.readFile("pg_wal/RECOVERYXLOG")
		if len(got) != 1<<20 || !strings.HasPrefix(got, fmt.Sprint(content, n, "\x00")) {
			r.Fatalf("segment %d has %d bytes: %.10q", n, len(got), got)
		}
	}
}

func (r *recovery) wantNoSegment(number, code int) {
	r.Helper()
	r.wantExit(segmentName(1, 0, number), "pg_wal/RECOVERYXLOG", code)
	if osfile.Exists(r.dir+"/pg_wal/RECOVERYXLOG") || osfile.Exists(r.dir+"/"+prefetch.Dir) {
		r.Fatal("the segment was delivered, or the spool is left")
	}
}

func (r *recovery) wantCalls(singles, batches int) {
	r.Helper()
	got := [2]int{strings.Count(r.readFile("singles"), "orders-1"), strings.Count(r.readFile("batches"), "orders-1")}
	if got != [2]int{singles, batches} {
		r.Fatalf("single calls and batches: %v, want %d and %d", got, singles, batches)
	}
}

func (r *recovery) awaitCondition(what string, isMet func() bool) {
	r.Helper()
	for end := time.Now().Add(time.Minute); !isMet(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			r.Fatal("timed out: " + what)
		}
	}
}

func (r *recovery) awaitBatch() {
	r.awaitCondition("the batch ends", func() bool {
		lock, err := os.Open(r.dir + "/" + prefetch.Dir + "/batch")
		if err != nil {
			return true
		}
		defer lock.Close()
		return syscall.Flock(int(lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == nil
	})
}

// fillSpool replays two segments, and returns the third one's file in the spool.
func (r *recovery) fillSpool() string {
	r.Helper()
	r.wantSegments("wal", 1, 2)
	r.awaitBatch()
	files, _ := filepath.Glob(r.dir + "/" + prefetch.Dir + "/*/archive/orders/in/" + segmentName(1, 0, 3))
	if len(files) != 1 {
		r.Fatalf("the spool has %q", files)
	}
	return files[0]
}

func (r *recovery) startHangingBatch() {
	r.writeFile("before-batch", hangingBatch)
	r.wantSegments("wal", 1, 2)
	r.awaitCondition("the worker starts", func() bool { return r.readFile("worker") != "" })
}

func (r *recovery) awaitNoWorker() {
	r.Helper()
	r.awaitCondition("the worker ends", func() bool {
		argv, _ := os.ReadFile("/proc/" + strings.TrimSpace(r.readFile("worker")) + "/cmdline")
		return len(argv) == 0
	})
}

func TestSegmentsComeFromTheSpool(t *testing.T) {
	forBothCommands(t, 24, func(r *recovery) {
		r.fillSpool()
		r.wantExit(segmentName(1, 0, 9), r.dir+"/for-rewind", 0) // leaves the spool alone
		r.wantSegments("wal", 3, 24)
		r.wantNoSegment(25, exitMissing)
		r.wantCalls(4, 2)
	})
}

func TestOnlyTheRepositoryEndsARecovery(t *testing.T) {
	forBothCommands(t, 3, func(r *recovery) {
		r.fillSpool()
		r.fillRepository("orders-1", "wal", 4, 5)
		r.wantSegments("wal", 3, 5)
		r.writeFile("before-single", "exit 103")
		r.wantNoSegment(6, map[string]int{memberCommand: exitMissing, restoreCommand: exitFatal}[r.command])
	})
}

func TestAnotherRecoveryGetsNothingFromTheSpool(t *testing.T) {
	forBothCommands(t, 4, func(r *recovery) {
		r.fillSpool()
		r.fillRepository("orders-1", "other", 1, 4)
		r.startProcess()
		r.wantSegments("other", 3, 4)
	})
}

func TestStandbyClusterPrefetchesFromItsSource(t *testing.T) {
	r := newRecovery(t, memberCommand, 6)
	r.Source = &Source{Stanza: "east", Repositories: r.Repositories[:1]}
	r.startProcess()
	r.fillSpool()
	r.fillRepository("east-1", "east", 1, 6)
	r.writeFile("patroni.dynamic.json", `{"standby_cluster": {}}`)
	r.writeFile("before-batch", `case "$*" in *--config=`+SourceConfig+`*) ;; *) exit 99; esac`)
	r.wantSegments("east", 3, 4)
	r.writeFile("before-single", "exit 103")
	r.wantSegments("east", 5, 6)
}

func TestDamagedSpoolIsNotUsed(t *testing.T) {
	for _, file := range []string{segmentName(1, 0, 3), "../../../../state"} {
		r := newRecovery(t, restoreCommand, 4)
		if err := os.Truncate(filepath.Dir(r.fillSpool())+"/"+file, 40); err != nil {
			t.Fatal(err)
		}
		r.fillRepository("orders-1", "again", 3, 4)
		r.wantSegments("again", 3, 4)
	}
}

func TestDivergedSegmentIsWithheldFromTheSpool(t *testing.T) {
	r := newRecovery(t, memberCommand, 4)
	r.fillSpool()
	r.fillRepository("pg_wal", "wal", 2, 2)
	r.writeFile("pg_wal/00000002.history", "1\t0/4000A0\tx\n")
	r.wantSegments("wal", 3, 3)
	r.wantNoSegment(4, exitMissing)
}

func TestReplicaThatKeepsUpPrefetchesNothing(t *testing.T) {
	r := newRecovery(t, memberCommand, 0)
	for n := 1; n <= 3; n++ {
		r.wantNoSegment(n, exitMissing)
		r.fillRepository("orders-1", "wal", n, n)
		r.wantSegments("wal", n, n)
		r.awaitBatch()
	}
	r.wantCalls(6, 0)
}

func TestFailingBatchIsNotRepeatedForEachSegment(t *testing.T) {
	forBothCommands(t, 20, func(r *recovery) {
		r.writeFile("before-batch", "exit 31")
		r.wantSegments("wal", 1, 10)
		r.writeFile("before-batch", "")
		r.wantSegments("wal", 11, 20)
		r.wantCalls(18, 2)
	})
}

func TestPrefetchReturnsToTheFirstRepository(t *testing.T) {
	forBothCommands(t, 1, func(r *recovery) {
		r.fillRepository("orders-2", "second", 1, 20)
		r.fillRepository("orders-1", "wal", 3, 20)
		r.wantSegments("wal", 1, 1)
		r.wantSegments("second", 2, 18)
		r.wantSegments("wal", 19, 20)
	})
}

// The repository is not asked again, which would double the delay of a promotion.
func TestHangingBatchIsGivenUp(t *testing.T) {
	for name, change := range map[string]func(*recovery){
		"hung": func(r *recovery) { r.Longest = 3 },
		"dead": func(r *recovery) { r.Longest, r.Repositories[0].Host = 900, "storage.invalid" },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecovery(t, memberCommand, 4)
			r.fakeProgram("getent", "[ -e worker ] || echo 127.0.0.1 STREAM")
			change(r)
			r.startProcess()
			r.startHangingBatch()
			r.wantNoSegment(3, exitMissing)
			r.wantCalls(2, 1)
			r.awaitNoWorker()
		})
	}
}

func TestBatchOutlastsAProbeOnAFullLink(t *testing.T) {
	r := newRecovery(t, memberCommand, 4)
	r.Longest, r.Repositories[0].Host = 900, "storage.invalid"
	r.fakeProgram("getent", "[ -e full ] || echo 127.0.0.1 STREAM")
	r.fakeProgram("patronictl", `: >asked; echo '[{"Member": "another", "Role": "Leader"}]'`)
	r.startProcess()
	r.writeFile("before-batch", "echo y >full; until [ -e asked ]; do sleep 0.05; done")
	r.wantSegments("wal", 1, 2)
	r.awaitCondition("the link is full", func() bool { return r.readFile("full") != "" })
	r.wantSegments("wal", 3, 4)
}

func TestBatchEndsWithTheRecovery(t *testing.T) {
	for name, end := range map[string]func(*recovery){
		"shutdown":  func(r *recovery) { _ = syscall.Kill(-r.pid, syscall.SIGTERM) },
		"immediate": func(r *recovery) { _ = syscall.Kill(-r.pid, syscall.SIGQUIT) },
		"crash":     func(r *recovery) { _ = syscall.Kill(r.pid, syscall.SIGKILL) },
		"promotion": func(r *recovery) {
			r.wantExit("00000002.history", "pg_wal/RECOVERYHISTORY", exitMissing)
			if osfile.Exists(r.dir+"/"+prefetch.Dir) || !osfile.Exists(r.dir+"/pg_wal/archive_status/x.done") {
				r.Error("not just the spool was deleted")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecovery(t, restoreCommand, 4)
			r.startHangingBatch()
			end(r)
			r.awaitNoWorker()
		})
	}
}
