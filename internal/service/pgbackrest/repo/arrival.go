package repo

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/modules"
)

// MaxArchiverSilence is how long an archiver with a backlog may deliver nothing before a check calls it broken. It is
// the default of pgBackRest's archive-timeout.
const MaxArchiverSilence = time.Minute

// Arrival follows an archiver until one repository has the segments from Next to Last, which are of one timeline.
type Arrival struct {
	Client     Client
	Repository int
	// Next moves on to the first segment that is missing, and becomes "" once all have arrived.
	Next, Last string

	bits      int
	origin    uint64 // the first segment that was waiting
	bytes     int64  // in the newest directory
	dir       string
	writtenAt time.Time // of the newest file
}

// Read returns how much of the WAL that waited at the first call has arrived.
func (w *Arrival) Read(ctx context.Context, q Querier) (gauge.Reading, error) {
	reading := gauge.Reading{What: "archiving of WAL", Unit: gauge.Bytes}
	s, err := queryInfo(ctx, q, w.Client, time.Minute, fmt.Sprint("--repo=", w.Repository))
	if err != nil {
		return reading, err
	}
	if err := s.Of(w.Repository).Err(); err != nil {
		return reading, err
	}
	a := s.openRepository(q, w.Client, w.Repository)
	newest := min(s.NewestSegmentOf(s.Current(w.Repository)), w.Last)
	if !wal.IsSegment(newest) {
		return reading, nil
	}
	if w.bits == 0 {
		if w.bits, err = s.readSegmentBits(ctx, a, s.Systems[len(s.Systems)-1].Place); err != nil {
			return reading, err
		}
	}
	a.Bits, a.History.Timeline = w.bits, wal.TimelineOf(w.Last)
	last := a.SegmentNumber(w.Last)
	end := min(a.SegmentNumber(newest), last) + 1
	w.origin = min(cmp.Or(w.origin, end), end)
	if err := w.measureDir(ctx, &a, newest[:16]); err != nil {
		return reading, err
	}
	reading.Done, reading.Total = int64(end-w.origin)<<w.bits, int64(last+1-w.origin)<<w.bits
	err = w.advanceNext(ctx, &a)
	reading.Pulse = w.bytes + int64(a.SegmentNumber(w.Next))
	return reading, err
}

// measureDir notes how far a directory has grown. That includes a segment that is still on its way, but not the
// attempts that fail at the same place again and again.
func (w *Arrival) measureDir(ctx context.Context, a *archive, dir string) error {
	text, err := a.runRepoCommand(ctx, w.Repository, "repo-ls", a.dirs[w.Repository]+"/"+dir, "--output=json")
	if err != nil {
		return err
	}
	var files map[string]struct{ Size, Time int64 }
	if err := json.Unmarshal([]byte(text), &files); err != nil {
		return fmt.Errorf("pgbackrest repo-ls: %w", err)
	}
	var bytes, written int64
	for name, file := range files {
		if file.Size > 0 && walindex.IsSegment(name) && name[:wal.NameLength] <= w.Last {
			bytes, written = bytes+file.Size, max(written, file.Time)
		}
	}
	if dir != w.dir || bytes > w.bytes {
		w.dir, w.bytes, w.writtenAt = dir, bytes, time.Unix(written, 0)
	}
	return nil
}

// advanceNext moves Next past the segments that its directory has.
func (w *Arrival) advanceNext(ctx context.Context, a *archive) error {
	if w.Next == "" {
		return nil
	}
	names, err := a.readDir(ctx, w.Next[:16])
	for slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, w.Next+"-") }) {
		if w.Next >= w.Last {
			w.Next = ""
			break
		}
		w.Next = a.SegmentName(a.SegmentNumber(w.Next) + 1)
	}
	return err
}

var lateSegment = regexp.MustCompile(`WAL segment ([0-9A-F]{24}) was not archived`)

// AwaitSegment takes the error of `pgbackrest check`. If the check timed out while the archiver was delivering earlier
// WAL, it waits until all repositories have the check's segment. Otherwise it returns that error.
func AwaitSegment(ctx context.Context, h modules.Host, c Client, failure error) error {
	if !ArchiveTimeout(failure) {
		return failure
	}
	late := lateSegment.FindStringSubmatch(failure.Error())
	numbers, _ := configuredRepos(ctx, h, c)
	if late == nil || len(numbers) == 0 {
		return failure
	}
	for _, number := range numbers {
		w := &Arrival{Client: c, Repository: number, Next: late[1], Last: late[1]}
		if _, err := w.Read(ctx, h); err != nil {
			return failure
		}
		if w.Next != "" && time.Since(w.writtenAt) > MaxArchiverSilence {
			return failure
		}
		if err := modules.Wait(ctx, h, w.newWait()); err != nil {
			return err
		}
	}
	return nil
}

// Gauge: the WAL that has arrived.
func (w *Arrival) newWait() modules.Until {
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		reading, err := w.Read(ctx, r)
		if w.Next == "" {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		gauge.Report(ctx, reading)
		return "the WAL segment " + w.Next + " was not archived", nil
	}
	return modules.Until{Name: "the archive has " + w.Last, Deadline: MaxArchiverSilence, Met: met}
}
