package hostlog

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Sample is the end of PostgreSQL's log. Its cost hardly depends on the log's size: the last megabytes are read whole,
// and before them only pieces, at distances that grow.
type Sample struct {
	// Entries has at least the errors and the postmaster's messages, oldest first. Only Time and Message are certain to
	// be set, and nothing is masked.
	Entries []Entry
	// WholeSince is the time before which only pieces were read. It is zero if nothing was left out.
	WholeSince time.Time
	// Obstacle is the setting that keeps errors out of the log files, such as "logging_collector is off", or "".
	Obstacle string
	DataDir  string
}

const (
	// The sizes are for jsonlog. The other formats take longer to parse, so less of them is read.
	wholeSize      = 3 << 20
	pieceSize      = 192 << 10
	slowFormatCost = 6
	maxPieces      = 7
	maxRead        = 1 << 20 // what a command's output can hold
	// The sizes of ReadDenseSample.
	denseWholeSize = 12 << 20
	densePieceSize = 4 << 20
)

// sampler reads the files as one sequence of bytes, from its end.
type sampler struct {
	Sample
	since        time.Time
	whole, piece int64
	spread       int64 // how much is left out before a piece, in multiples of what lies behind
	run          int64 // bytes that it has read of this piece
	passed, skip int64 // bytes behind it, and bytes to leave out next
	pieces       int
	oldest       time.Time // that has been read
}

// ReadSample reads PostgreSQL's log back to a time. With an error it still returns what it has found.
func ReadSample(ctx context.Context, r modules.Reader, since time.Time) (Sample, error) {
	return (&sampler{since: since, whole: wholeSize, piece: pieceSize, spread: 3}).read(ctx, r)
}

// ReadDenseSample is like ReadSample at up to ten times the cost, for errors that may be hidden among other lines.
func ReadDenseSample(ctx context.Context, r modules.Reader, since time.Time) (Sample, error) {
	return (&sampler{since: since, whole: denseWholeSize, piece: densePieceSize, spread: 1}).read(ctx, r)
}

func (s *sampler) read(ctx context.Context, r modules.Reader) (Sample, error) {
	settings := readLogSettings(ctx, r)
	s.Sample, s.oldest = Sample{Obstacle: settings.obstacle, DataDir: settings.dataDir}, time.Now()
	if settings.dataDir == "" { // the member has not been set up
		return s.Sample, nil
	}
	if !strings.Contains(settings.destination, "jsonlog") {
		s.whole, s.piece = s.whole/slowFormatCost, s.piece/slowFormatCost
	}
	files, err := (&fileSet{reader: r}).listFiles(ctx, logDirectory{settings.directory, settings.bestFormatOf})
	files = slices.DeleteFunc(files, func(f *logFile) bool { return f.compression != "" || f.modified.Before(s.since) })
	slices.SortFunc(files, func(a, b *logFile) int { return b.modified.Compare(a.modified) })
	for _, f := range files {
		if err = s.readFile(ctx, f); err != nil {
			break
		}
	}
	slices.Reverse(s.Entries)
	slices.SortStableFunc(s.Entries, func(a, b Entry) int { return a.Time.Compare(b.Time) })
	return s.Sample, err
}

// bestFormatOf is like formatOf, but leaves out the files of stderr if PostgreSQL's messages are in others.
func (s logSettings) bestFormatOf(name string) format {
	f := s.formatOf(name)
	if _, isText := f.(stderrFormat); isText &&
		(strings.Contains(s.destination, "jsonlog") || strings.Contains(s.destination, "csvlog")) {
		return nil
	}
	return f
}

func (s *sampler) readFile(ctx context.Context, f *logFile) error {
	for end := f.size; s.pieces < maxPieces && !s.oldest.Before(s.since); {
		if s.skip > 0 && s.WholeSince.IsZero() {
			s.WholeSince = s.oldest
		}
		skipped := min(s.skip, end)
		if end, s.skip, s.passed = end-skipped, s.skip-skipped, s.passed+skipped; end == 0 {
			break
		}
		size := s.piece // enough for a quiet log
		if s.passed > 0 && s.passed < s.whole {
			size = s.whole / 3
		}
		size = min(size, maxRead)
		start := max(0, end-size)
		data, err := f.readAt(ctx, start, end-start)
		if err != nil {
			return err
		}
		// The next read ends where the first whole record of this one begins.
		if first, at := f.findFirstTime(data); start > 0 && !first.IsZero() {
			s.oldest, data, start = first, data[at:], start+at
		}
		s.addRecords(f.format, data)
		s.passed, s.run, end = s.passed+end-start, s.run+size, start
		if s.passed >= s.whole && s.run >= s.piece {
			s.skip, s.pieces, s.run = s.spread*s.passed, s.pieces+1, 0
		}
	}
	return nil
}

// addRecords appends the entries, newest first.
func (s *sampler) addRecords(f format, data []byte) {
	before := len(s.Entries)
	records := scanner{input: bufio.NewReaderSize(bytes.NewReader(data), maxRecord)}
	for {
		record, err := records.scanRecord(f)
		if err != nil { // the end of the data
			break
		}
		var e Entry
		if asJSON, isJSON := f.(jsonFormat); !isJSON {
			e = f.parse(record)
		} else if isTrouble(record) {
			e = asJSON.parseFast(string(record))
		}
		if e.Message.Severity != "" && e.Time.IsZero() && e.Level == Error {
			s.Obstacle = "log_line_prefix has no time"
		}
		if e.Message.Severity != "" && !e.Time.Before(s.since) {
			s.Entries = append(s.Entries, e)
		}
	}
	slices.Reverse(s.Entries[before:])
}

// isTrouble reports whether a line of jsonlog has an SQLSTATE or is the postmaster's. No value can hold these bytes,
// since its quotes are escaped.
func isTrouble(line []byte) bool {
	return bytes.Contains(line, []byte(`_code":"`)) || bytes.Contains(line, []byte(`_type":"postmaster"`))
}

// parseFast is several times faster than parse, which matters when every statement fails.
func (f jsonFormat) parseFast(line string) Entry {
	field := func(key string) string { return findJSONString(line, key) }
	_, pid, _ := strings.Cut(line, `"pid":`)
	pid, _, _ = strings.Cut(pid, ",")
	m := postgresMessage{
		User: field(`user":"`), Database: field(`dbname":"`), Client: field(`remote_host":"`), Activity: field(`ps":"`),
		Severity: field(`_severity":"`), State: field(`_code":"`), Message: field(`message":"`),
		Detail: field(`detail":"`), Hint: field(`hint":"`), Context: field(`context":"`),
		Statement: field(`statement":"`), Process: field(`backend_type":"`),
	}
	m.PID, _ = strconv.Atoi(pid)
	return Entry{Time: parseTimestamp(field(`timestamp":"`), f.zone), Service: Postgres, Message: m.toMessage()}
}

// findJSONString returns the string that follows the end of a key and its opening quote.
func findJSONString(line, key string) string {
	_, rest, _ := strings.Cut(line, key)
	end := 0
	for ; end < len(rest) && rest[end] != '"'; end++ {
		if rest[end] == '\\' {
			end++
		}
	}
	value := rest[:min(end, len(rest))]
	if strings.Contains(value, `\`) {
		_ = json.Unmarshal([]byte(`"`+value+`"`), &value) // a truncated value stays escaped
	}
	return value
}
