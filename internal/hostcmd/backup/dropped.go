package backup

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

var droppedLine = regexp.MustCompile(`^([\d-]+ [\d:]+)\.\d+ P\d+ +` + droppedWords)

const (
	// DroppedMetric is the time at which WAL was last dropped.
	DroppedMetric = "pgrun_wal_dropped_timestamp_seconds"
	recentBytes   = 16 << 20 // more than a log grows between two checks
	droppedWords  = "WARN: dropped WAL file '"
)

// Dropped returns the command `tell-dropped FILE LOG...`. It searches the logs for the last time that WAL was dropped
// from a full archive queue, and writes that time to FILE as a metric. PostgreSQL treats dropped WAL as archived, so
// only the logs record the loss.
func Dropped() helper.Command {
	return helper.Command{Name: "tell-dropped", Run: func(_ context.Context, args []string, _ helper.Stdio) (int, error) {
		if len(args) == 0 {
			return exitBroken, errors.New("tell-dropped needs an output file and at least one log file")
		}
		last := readSamples(args[0])[DroppedMetric] // the line may have been rotated out of the log
		for _, log := range args[1:] {
			last = max(last, lastDropped(log+".1"), lastDropped(log))
		}
		var g gauges
		g.add(DroppedMetric, "When WAL was last dropped that the repository lacks; 0 if never.", samples{"": last})
		return 0, atomicfile.Publish(args[0], g.String())
	}}
}

// lastDropped returns the time of the last "dropped WAL file" warning in a log. It returns 0 if there is no such
// warning or the log cannot be read.
func lastDropped(log string) (last int64) {
	if !isFile(log) {
		return 0
	}
	file, err := os.Open(log)
	if err != nil {
		return 0
	}
	defer file.Close()
	_, _ = file.Seek(-recentBytes, io.SeekEnd) // fails for a shorter log, which is then read in full
	for lines, line := bufio.NewReader(file), ""; err == nil; {
		if line, err = lines.ReadString('\n'); !strings.Contains(line, droppedWords) {
			continue
		}
		if found := droppedLine.FindStringSubmatch(line); found != nil {
			// a parse error gives the zero time, which max ignores
			at, _ := time.ParseInLocation(time.DateTime, found[1], time.Local)
			last = max(last, at.Unix())
		}
	}
	return last
}
