package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
)

type step = func(context.Context) error

// watched returns a step that runs as a phase of the restore.
func (t *restoreTest) watched(name string, read phaseGauge, steps ...step) step {
	what := "restore test"
	if t.isCopy {
		what = "copy of the cluster"
	}
	p := phase{what: what + " (" + name + ")", read: read, postmaster: func() int {
		pid, _ := t.readPIDFile()
		return pid
	}}
	return func(ctx context.Context) error {
		return p.watch(ctx, func(ctx context.Context) error { return inOrder(ctx, steps...) })
	}
}

// readPIDFile returns the postmaster, or 0, and whether it is known to be in recovery. A connection would show that
// too, but its I/O would pass for progress.
func (t *restoreTest) readPIDFile() (pid int, isRecovering bool) {
	file, _ := postmaster.ReadLocal(t.dataDir())
	return file.PID, file.Status != "" && file.Status != "ready"
}

// lastSegmentName matches the segment in the startup process's title, or in the arguments of a program that fetches it.
var lastSegmentName = regexp.MustCompile(`.*\b([0-9A-F]{24})\b`)

// findWALRange returns the locations between which WAL is replayed, and the size of a segment.
func (t *restoreTest) findWALRange() (start, end, size int64) {
	size = t.stanza.GuessSegmentSize(t.backup)
	start = int64(wal.SegmentOf(t.backup.Archive.Start).Start(size))
	return start, cmp.Or(t.stopAt.Load(), int64(wal.SegmentOf(t.findLastSegment()).Start(size))+size), size
}

// sizeBuffers returns no more shared_buffers than the replay can use. The checks would fill the rest with pages that
// they read once, at the cost of the page cache.
func (t *restoreTest) sizeBuffers(readFile func(path string) ([]byte, error)) string {
	const compression, minBuffers = 4, 256 << 20 // each page that is replayed has an image in the WAL
	start, end, _ := t.findWALRange()
	return inert.SizeBuffers(inert.MemoryPerBuffer*max(compression*(end-start), minBuffers), readFile)
}

// newWALGauge returns the gauge of a pass over the WAL since the backup.
func (t *restoreTest) newWALGauge() phaseGauge {
	var done int64
	return func(_ context.Context, a *activity) (gauge.Reading, error) {
		start, end, size := t.findWALRange()
		for _, p := range a.processes {
			if match := lastSegmentName.FindStringSubmatch(p.readFile("cmdline")); match != nil {
				done = max(done, min(int64(wal.SegmentOf(match[1]).Start(size)), end)-start)
			}
		}
		return gauge.Reading{Unit: gauge.Bytes, Done: done, Total: max(0, end-start), Pulse: a.ioPulse}, nil
	}
}

// readScan is the gauge of a pass over the data. The total is an estimate: the count of rows reads no index, and the
// replay has changed the size.
func (t *restoreTest) readScan(_ context.Context, a *activity) (gauge.Reading, error) {
	return gauge.Reading{Unit: gauge.Bytes, Done: a.bytesRead, Total: t.backup.Info.Size, Pulse: a.ioPulse}, nil
}

// findLastSegment returns the newest segment that was archived when the restore began, or "".
func (t *restoreTest) findLastSegment() (last string) {
	for _, a := range t.stanza.Archive {
		if t.stanza.SameCluster(repo.Backup{Database: a.Database}, t.backup) && wal.IsSegment(a.Max) {
			last = max(last, a.Max, t.backup.Archive.Stop)
		}
	}
	return last
}

// renderRestoreCommand returns restore_command. A recovery without a target gets no WAL that is archived after it has
// begun, or it would never end if it is slower than the leader.
func (t *restoreTest) renderRestoreCommand() (string, error) {
	get, last := t.getWAL(), t.findLastSegment()
	if last != "" && cmp.Or(t.targetOption("type"), "default") == "default" && t.targetOption("target-timeline") == "" {
		self, err := os.Executable()
		if err != nil {
			return "", err
		}
		get = slices.Insert(get, 1, self, helper.Prefix, getUntil().Name, last)
	}
	return strings.Join(get, " ") + ` %f "%p"`, nil
}

// getUntil is `get-wal-until LAST PROGRAM ARGUMENT... NAME FILE`, a restore_command for which the archive ends with the
// segment LAST.
func getUntil() helper.Command {
	run := func(_ context.Context, args []string, _ helper.Stdio) (int, error) {
		last, name := args[0], args[len(args)-2]
		if wal.IsSegment(name) && wal.IsSegment(last) && name[8:] > last[8:] {
			return 1, nil
		}
		return exitBroken, syscall.Exec(args[1], args[1:], os.Environ()) // a low code would pass for the archive's end
	}
	return helper.Command{Name: "get-wal-until", Needs: 4, Run: run}
}

// UnfinishedFile returns the file that exists from the start of a restore test until it has judged the backup. It is
// empty, unless it says where the test stood still.
func UnfinishedFile(report string) string { return report + ".unfinished" }

// readyFile marks the directory of a copy whose server has accepted writes.
const readyFile = "/ready"

// Clean is `clean-restore DIRECTORY`, which systemd runs when all processes of a restore test or copy have ended, in
// whatever way. It deletes the data, but not that of a finished copy, in which an operator may have worked.
func Clean() helper.Command {
	run := func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		dir, name := args[0], filepath.Base(args[0])
		if name != "trial" && name != "copy" {
			return 1, fmt.Errorf("%s is not the directory of a restore test or a copy", dir)
		}
		if name == "copy" {
			if _, err := os.Lstat(dir + readyFile); !errors.Is(err, fs.ErrNotExist) {
				return 0, err
			}
		}
		t := &restoreTest{host: host{Stdio: std}, dir: dir, isCopy: name == "copy"}
		return 0, t.removeDir(ctx)
	}
	return helper.Command{Name: "clean-restore", Needs: 1, Run: run}
}

func (t *restoreTest) removeDir(ctx context.Context) error {
	return t.watched("cleanup", readCPUPulse, func(ctx context.Context) error {
		_, err := t.captureOutput(ctx, "rm", "-rf", t.dir)
		return err
	})(ctx)
}
