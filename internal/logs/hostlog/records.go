package hostlog

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/bzip2"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// fileSource reads the entries of a file from its offset.
type fileSource struct {
	file    *logFile
	query   Query
	scanner *scanner
	// A source gives up its buffers after its first entry, until it is read again. A directory may have thousands of
	// files, of which only a few cover the same time.
	hasStarted bool
}

func (s *fileSource) next(ctx context.Context) (Entry, error) {
	if s.scanner == nil {
		var err error
		if s.scanner, err = s.file.openScanner(ctx); err != nil {
			return Entry{}, err
		}
		if s.hasStarted {
			_, _ = s.scanEntry(ctx) // it was returned before; an error comes again below
		}
	}
	e, err := s.scanEntry(ctx)
	if err != nil && s.file.compression == "" {
		s.file.offset = s.scanner.offset
	}
	if err != nil || !s.hasStarted {
		s.scanner, s.hasStarted = nil, true
	}
	return e, err
}

// scanEntry returns the next entry that is not before the query's window.
func (s *fileSource) scanEntry(ctx context.Context) (Entry, error) {
	for {
		record, err := s.scanWanted()
		if err != nil && s.file.compression != "" && !errors.Is(err, io.EOF) {
			return Entry{}, fmt.Errorf("cannot decompress %s: %w", s.file.path, err)
		}
		if err != nil {
			return Entry{}, err
		}
		e := s.file.format.parse(record)
		if e.Source = s.file.path; !e.Time.IsZero() {
			s.scanner.lastTime = e.Time
		} else if e.Text != "" {
			e.Time, e.Untimed = s.estimateTime(ctx), true
		}
		if s.query.endsBefore(s.scanner.lastTime) {
			return Entry{}, io.EOF
		}
		if e.Text != "" && !e.Time.Before(s.query.Since) {
			return e, nil
		}
	}
}

// scanWanted skips the records that the query does not need, but for a few whose times show where it ends.
func (s *fileSource) scanWanted() ([]byte, error) {
	const maxSkipped = 500
	_, isJSON := s.file.format.(jsonFormat)
	for skipped := 0; ; skipped++ {
		record, err := s.scanner.scanRecord(s.file.format)
		if err != nil {
			return nil, err
		}
		if !isJSON || !s.query.OnlyTrouble || skipped == maxSkipped || isTrouble(record) {
			return record, nil
		}
	}
}

// estimateTime returns a time for a record that has none: that of the record before it, if a record with a time follows
// soon. Otherwise it is among the last that were written, and gets the time of the file's last change.
func (s *fileSource) estimateTime(ctx context.Context) time.Time {
	scanner, f := s.scanner, s.file
	if f.compression != "" {
		return cmp.Or(scanner.lastTime, f.modified)
	}
	if scanner.offset > scanner.probedTo {
		data, _ := f.readAt(ctx, scanner.offset-1, probeSize) // without data, the estimate is only worse
		var at int64
		if scanner.nextTime, at = f.findFirstTime(data); at == 0 {
			at = probeSize
		}
		scanner.probedTo = scanner.offset - 1 + at
	}
	if scanner.nextTime.IsZero() {
		return f.modified
	}
	return cmp.Or(scanner.lastTime, scanner.nextTime)
}

// scanner splits a file into records.
type scanner struct {
	input  *bufio.Reader
	offset int64 // of the end of the last record
	// isSettled is set if a last line without a newline will not be completed.
	isSettled bool
	line      []byte // read, but not yet part of a record
	lineSize  int64  // in the file; 0 if there is no such line
	err       error
	record    []byte

	lastTime, nextTime time.Time // of the records around one without a time
	probedTo           int64     // nextTime is valid up to this offset
}

const (
	settleTime = 5 * time.Second
	maxChunk   = 256 << 10
	// maxWindow limits the memory for a file that zstd has compressed. Its levels up to 19 need no more.
	maxWindow = 8 << 20
)

func (f *logFile) openScanner(ctx context.Context) (*scanner, error) {
	s := &scanner{offset: f.offset, isSettled: f.compression != "" || time.Since(f.modified).Abs() > settleTime}
	if f.compression != "" {
		s.offset = 0
	}
	var input io.Reader = &chunkReader{offset: s.offset, end: f.size, read: func(offset, size int64) ([]byte, error) {
		return f.readAt(ctx, offset, size)
	}}
	var err error
	switch f.compression {
	case ".gz":
		input, err = gzip.NewReader(input)
	case ".zst":
		input, err = zstd.NewReader(input, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	case ".bz2":
		input = bzip2.NewReader(input)
	case ".xz":
		err = errors.New("pgrun reads gzip, zstd and bzip2, but not xz")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot decompress %s: %w", f.path, err)
	}
	s.input = bufio.NewReaderSize(input, maxRecord)
	return s, nil
}

// scanRecord returns the next record, of which it keeps about maxRecord bytes. The result is valid until the next call.
func (s *scanner) scanRecord(f format) ([]byte, error) {
	if !s.hasLine() {
		return nil, s.err
	}
	s.record = append(s.record[:0], s.line...)
	for {
		s.offset, s.lineSize = s.offset+s.lineSize, 0
		if !s.hasLine() || !f.continues(s.line) {
			return s.record, nil
		}
		if len(s.record) < maxRecord {
			s.record = append(append(s.record, '\n'), s.line...)
		}
	}
}

// hasLine reads a line if none is pending, and reports whether there is one.
func (s *scanner) hasLine() bool {
	if s.lineSize > 0 || s.err != nil {
		return s.lineSize > 0
	}
	data, err := s.input.ReadSlice('\n')
	// logrotate's copytruncate leaves zeros where a process goes on writing at its old offset.
	s.line, s.lineSize = append(s.line[:0], bytes.TrimLeft(data, "\x00")...), int64(len(data))
	for errors.Is(err, bufio.ErrBufferFull) {
		data, err = s.input.ReadSlice('\n')
		if s.lineSize += int64(len(data)); len(s.line) == 0 {
			s.line = append(s.line, bytes.TrimLeft(data, "\x00")...)
		}
	}
	if s.line, s.err = bytes.TrimRight(s.line, "\r\n"), err; err != nil && !s.isSettled {
		s.lineSize = 0
	}
	return s.lineSize > 0
}

// chunkReader reads a range of a file. Its chunks grow, so that a look at the first entry is cheap.
type chunkReader struct {
	read        func(offset, size int64) ([]byte, error)
	offset, end int64
	size        int64
	chunk       []byte
}

func (r *chunkReader) Read(p []byte) (int, error) {
	if len(r.chunk) == 0 && r.offset < r.end {
		r.size = min(max(4*r.size, maxRecord), maxChunk)
		var err error
		if r.chunk, err = r.read(r.offset, min(r.size, r.end-r.offset)); err != nil {
			return 0, err
		}
		r.offset += int64(len(r.chunk))
	}
	if len(r.chunk) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.chunk)
	r.chunk = r.chunk[n:]
	return n, nil
}
