package replica

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/gauge"
)

const (
	// minFastRate, in bytes a second, is more than 1 Gbit/s, and less than zstd compresses on one core.
	minFastRate = 150e6
	// A sample of the link ends at either limit.
	sampleBytes = 16 << 20
	sampleTime  = time.Second
	// minWAL is the room for the segments with which every copy begins and ends.
	minWAL = 32 << 20
)

// survey is what the beginning of a base backup shows.
type survey struct {
	sizes map[string]int64 // by directory on this host
	total int64
	rate  float64 // bytes a second
}

// FromServer copies the server with the pg_basebackup in a directory.
func (c *Copy) FromServer(ctx context.Context, bin string) error {
	if c.Data == "" || c.connstring == "" {
		return errors.New("there is no server to copy from")
	}
	c.writeNote(wayNote, "")
	s := c.surveyServer(ctx, bin)
	if err := c.awaitRoom(ctx, s.sizes); err != nil {
		return err
	}
	c.writeNote(sizeNote, strconv.FormatInt(s.total>>10, 10))
	defer func() { _ = os.Remove(c.notes + sizeNote) }()
	link := "since the link gives " + gauge.Bytes.FormatRate(s.rate)
	if s.rate == 0 {
		link = "since the link could not be measured"
	}
	if s.rate >= minFastRate {
		return c.runBaseBackup(ctx, bin, s, "uncompressed "+link)
	}
	err := c.runBaseBackup(ctx, bin, s, "compressed "+link, "--compress=server-zstd:1")
	if errors.Is(err, errNoZstd) {
		return c.runBaseBackup(ctx, bin, s, "uncompressed since "+err.Error())
	}
	return err
}

// surveyServer begins a base backup and abandons it. No other replication command gives the size of each tablespace.
// It returns the zero value on a failure, which pg_basebackup then meets and reports.
//
// Bounded: after the server's checkpoint, it reads for sampleTime.
func (c *Copy) surveyServer(ctx context.Context, bin string) survey {
	options := "LABEL 'pgrun survey', PROGRESS, CHECKPOINT 'fast', WAIT false"
	if c.maxRate != "" {
		options += ", MAX_RATE " + c.maxRate
	}
	ctx, abandon := context.WithCancel(ctx)
	defer abandon()
	psql := newCommand(ctx, c.buildQuery(bin+"/psql", "BASE_BACKUP ("+options+")")...)
	out, err := psql.StdoutPipe()
	if err != nil {
		return survey{}
	}
	if err := psql.Start(); err != nil {
		return survey{}
	}
	stream := bufio.NewReader(out)
	s := c.readSizes(stream)
	began, timer := time.Now(), time.AfterFunc(sampleTime, abandon)
	defer timer.Stop()
	if n, _ := io.CopyN(io.Discard, stream, sampleBytes); n > 0 {
		s.rate = float64(n) / time.Since(began).Seconds()
	}
	abandon()
	_ = psql.Wait() // it was killed
	return s
}

// readSizes reads the rows OID|LOCATION|KB. The last one is the data directory's, and has only a size.
func (c *Copy) readSizes(stream *bufio.Reader) survey {
	s := survey{sizes: map[string]int64{cmp.Or(c.WAL, c.Data): minWAL}}
	for {
		line, err := stream.ReadString('\n')
		if err != nil {
			return survey{}
		}
		row := strings.Split(strings.TrimSpace(line), "|")
		if len(row) != 3 {
			continue
		}
		kB, _ := strconv.ParseInt(row[2], 10, 64)
		if !path.IsAbs(row[1]) {
			row[1] = c.Data
		}
		s.sizes[row[1]] += kB << 10
		if s.total += kB << 10; row[0] == "" {
			return s
		}
	}
}

// errNoZstd occurs with a server that pgrun has not installed.
var errNoZstd = errors.New("the server lacks zstd")

func (c *Copy) runBaseBackup(ctx context.Context, bin string, s survey, how string, options ...string) error {
	argv := append([]string{
		bin + "/pg_basebackup", "--no-password", "--checkpoint=fast", "--wal-method=stream", "--pgdata=" + c.Data,
		"--dbname=" + c.connstring,
	}, options...)
	if c.WAL != "" {
		argv = append(argv, "--waldir="+c.WAL)
	}
	if c.maxRate != "" {
		argv, how = append(argv, "--max-rate="+c.maxRate), how+", within patroni.copy_max_rate_mb"
	}
	c.announce(fmt.Sprintf("from the leader (%s), because %s", how,
		cmp.Or(c.reason, osfile.Text(c.notes+reasonNote), "no backup could be used")))
	before, lacksZstd, isTruncated := c.listTablespaces(s), false, false
	err := runByLine(ctx, argv, func(line string) {
		lacksZstd = lacksZstd || strings.Contains(line, "ZSTD")
		isTruncated = isTruncated || strings.Contains(line, "COPY stream ended")
		fmt.Fprint(c.log, line)
	})
	if err == nil {
		_ = os.Remove(c.notes + reasonNote)
		return nil
	}
	// Neither pg_basebackup nor Patroni deletes these, and no later attempt could begin.
	for _, dir := range c.listTablespaces(s) {
		if !slices.Contains(before, dir) {
			_ = os.RemoveAll(dir) // the next attempt reports what is left
		}
	}
	if lacksZstd {
		return errNoZstd
	}
	if isTruncated {
		fmt.Fprint(c.log, c.reproduceServerError(ctx, bin))
	}
	return fmt.Errorf("pg_basebackup failed: %w", err)
}

// reproduceServerError returns a line for the log. pg_basebackup drops the server's error if the stream ends within a
// file, as a compressed one does. A backup that the server discards meets that error again, and has no stream.
//
// Bounded: it must not delay the next attempt, so a large database is not read to its end.
func (c *Copy) reproduceServerError(ctx context.Context, bin string) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	argv := []string{
		bin + "/pg_basebackup", "--no-password", "--checkpoint=fast", "--wal-method=fetch", "--target=blackhole",
		"--dbname=" + c.connstring,
	}
	if c.maxRate != "" {
		argv = append(argv, "--max-rate="+c.maxRate)
	}
	cause := "pg_basebackup: the leader's log has the cause\n"
	_ = runByLine(ctx, argv, func(line string) { // only its message counts
		if strings.Contains(line, "backup failed: ") {
			cause = line
		}
	})
	return cause
}

// listTablespaces returns what PostgreSQL has in the locations of the server's tablespaces.
func (c *Copy) listTablespaces(s survey) (dirs []string) {
	for location := range s.sizes {
		if location != c.Data {
			found, _ := filepath.Glob(location + "/PG_*")
			dirs = append(dirs, found...)
		}
	}
	return dirs
}
