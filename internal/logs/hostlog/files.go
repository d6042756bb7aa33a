package hostlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// fileSet finds the log files, and remembers how far each has been read.
type fileSet struct {
	reader modules.Reader
	query  Query
	known  map[string]*logFile // by path; nil before the first pass
}

// logFile is a file as one pass has found it.
type logFile struct {
	reader      modules.Reader
	path        string
	format      format
	compression string // its extension, or ""
	size        int64
	modified    time.Time
	// head is the file's beginning. It identifies the file after a rotation, whether that renames, copies or truncates.
	head   []byte
	offset int64 // of the first record that has not been read
}

const headSize = 256

// rotatedName matches what logrotate appends to a name.
var rotatedName = regexp.MustCompile(`^(.*?\.(?:log|json|csv)|.*?)(?:\.\d{1,3}|-\d{8,10})?(\.gz|\.zst|\.bz2|\.xz)?$`)

// listSources returns a source for each file that may have entries which no earlier pass has read.
func (s *fileSet) listSources(ctx context.Context) []source {
	var sources []source
	found := map[string]*logFile{}
	for _, dir := range findDirectories(ctx, s.reader, s.query) {
		files, err := s.listFiles(ctx, dir)
		if err != nil {
			sources = append(sources, brokenSource{err})
		}
		for _, f := range files {
			isDue, err := s.findOffset(ctx, f)
			if err != nil {
				sources = append(sources, brokenSource{err})
			}
			if found[f.path] = f; isDue {
				sources = append(sources, &fileSource{file: f, query: s.query})
			}
		}
	}
	s.known = found
	return sources
}

func (s *fileSet) listFiles(ctx context.Context, dir logDirectory) ([]*logFile, error) {
	names, err := s.reader.ReadDir(ctx, dir.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var files []*logFile
	for _, name := range names {
		parts := rotatedName.FindStringSubmatch(name)
		if parts == nil || dir.formatOf(parts[1]) == nil {
			continue
		}
		f := &logFile{
			reader: s.reader, path: path.Join(dir.path, name), format: dir.formatOf(parts[1]), compression: parts[2],
		}
		stat, err := s.reader.Lstat(ctx, f.path)
		if err != nil || !stat.Mode.IsRegular() { // a rotation may have removed it
			continue
		}
		f.size, f.modified = stat.Size, stat.ModTime
		files = append(files, f)
	}
	return files, err
}

// findOffset sets where the reading of a file starts, and reports whether there is something to read.
func (s *fileSet) findOffset(ctx context.Context, f *logFile) (isDue bool, err error) {
	if old := s.known[f.path]; old != nil && old.size == f.size && old.modified.Equal(f.modified) {
		f.head, f.offset = old.head, old.offset
		return f.offset < f.size, nil
	}
	f.offset = f.size // if the file is not read
	if f.size == 0 || f.modified.Before(s.query.Since.Add(-maxDisorder)) {
		return false, nil
	}
	if f.compression != "" { // one that appears later has been read before it was compressed
		return s.known == nil, nil
	}
	if f.head, err = f.readAt(ctx, 0, headSize); err != nil {
		return false, err
	}
	if old := s.findEarlierSelf(f); old != nil {
		f.offset = old.offset
		return f.offset < f.size, nil
	}
	start, err := f.seek(ctx, s.query.Since)
	if err != nil {
		return false, err
	}
	f.offset = start
	return true, nil
}

// findEarlierSelf returns the file of the former pass that had the same content, under any name.
func (s *fileSet) findEarlierSelf(f *logFile) *logFile {
	isSame := func(old *logFile) bool {
		return old != nil && len(old.head) > 0 && bytes.HasPrefix(f.head, old.head)
	}
	if old := s.known[f.path]; isSame(old) && old.offset <= f.size {
		return old
	}
	var best *logFile
	for _, old := range s.known {
		if isSame(old) && (best == nil || len(old.head) > len(best.head)) {
			best = old
		}
	}
	return best
}

// readAt returns a part of the file, or less at its end. The size must not exceed maxOutput.
func (f *logFile) readAt(ctx context.Context, offset, size int64) ([]byte, error) {
	result, err := f.reader.Query(ctx, modules.Command{Argv: []string{
		"dd", "status=none", "iflag=skip_bytes,count_bytes,nofollow,nonblock", "bs=256K", "if=" + f.path,
		fmt.Sprint("skip=", offset), fmt.Sprint("count=", size),
	}})
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", f.path, shortenError(err))
	}
	return result.Stdout, nil
}

// shortenError leaves out a failed command's arguments, which differ from call to call.
func shortenError(err error) error {
	if exit, isExit := errors.AsType[*modules.ExitError](err); isExit && exit.Stderr != "" {
		return errors.New(exit.Stderr)
	}
	return err
}

// probeSize is how much is read to find the time at some place of a file.
const probeSize = 2 * maxRecord

// seek returns the offset of a record that is not long before the given time, by bisection.
func (f *logFile) seek(ctx context.Context, since time.Time) (int64, error) {
	low, high := int64(0), f.size
	for !since.IsZero() && high-low > 2*probeSize {
		middle := (low + high) / 2
		data, err := f.readAt(ctx, middle, probeSize)
		if err != nil {
			return 0, err
		}
		if t, at := f.findFirstTime(data); !t.IsZero() && t.Before(since.Add(-maxDisorder)) {
			low = middle + at
		} else {
			high = middle
		}
	}
	return low, nil
}

// findFirstTime returns the time and the offset of the first record with a time. data may begin within a line.
func (f *logFile) findFirstTime(data []byte) (time.Time, int64) {
	var offset int64
	for line := range bytes.Lines(data) {
		if offset > 0 && !f.format.continues(line) {
			if t := f.format.parse(bytes.TrimSuffix(line, []byte("\n"))).Time; !t.IsZero() {
				return t, offset
			}
		}
		offset += int64(len(line))
	}
	return time.Time{}, 0
}
