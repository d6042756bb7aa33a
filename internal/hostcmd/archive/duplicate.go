package archive

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

// exitDuplicate is the exit code of pgBackRest's archive-push for a segment that is archived with another checksum.
const exitDuplicate = 45

const (
	walPageSize       = 8192
	pageAddressOffset = 8 // of xlp_pageaddr in a page's header
)

// isHarmlessDuplicate reports whether archive-push has failed with code for a file that a restore would not miss. Such
// a file would block the archiver for good.
func (a *archiver) isHarmlessDuplicate(code int, r Repository, file string) bool {
	if code != exitDuplicate {
		return false
	}
	if isSuperseded(file) {
		fmt.Fprintf(os.Stderr, "%s is superseded by a later timeline, and counts as archived: repo%d keeps its own copy\n",
			path.Base(file), r.Number)
		return true
	}
	return a.hasSameWAL(r, file)
}

// isSuperseded reports whether a restore to this server's timeline reads a later timeline's segment instead of file.
//
// Each member has other bytes after the end of a timeline. PostgreSQL queues such a segment, maybe several failovers
// later, if it has no status file: as on a former leader, or after a crash.
func isSuperseded(file string) bool {
	dir, name := path.Split(file)
	// The newest history file may be of a timeline that this server never followed, so ask the segments.
	history := dir + wal.HistoryName(wal.TimelineOf(findNewestSegment(dir)))
	return isSupersededBy(history, strings.TrimSuffix(name, ".partial"), fileSize(file))
}

// hasSameWAL reports whether a repository's copy of a segment has all its WAL. After a WAL switch, the rest of a
// segment is padding. A replica may have old bytes of a recycled file there, where the primary has zeros.
func (a *archiver) hasSameWAL(r Repository, file string) bool {
	name := path.Base(file)
	if !wal.IsSegment(name) {
		return false
	}
	archived := fmt.Sprintf("%s/%s-repo%d-%s", a.Spool, a.Stanza, r.Number, name)
	defer os.Remove(archived)
	if a.archiveGet(r, name, archived) != 0 {
		return false
	}
	if err := compareWAL(file, archived); err != nil {
		fmt.Fprintf(os.Stderr, "comparing %s with its copy in repo%d: %v\n", name, r.Number, err)
		return false
	}
	fmt.Fprintf(os.Stderr, "%s differs only in its padding from the copy in repo%d, and counts as archived\n", name,
		r.Number)
	return true
}

// compareWAL fails unless each page of WAL in a segment is the same in its archived copy. Like PostgreSQL, it tells WAL
// from padding by the address in the page's header.
func compareWAL(file, archived string) error {
	own, err := os.Open(file)
	if err != nil {
		return err
	}
	defer own.Close()
	other, err := os.Open(archived)
	if err != nil {
		return err
	}
	defer other.Close()
	size := fileSize(file)
	if size == 0 || size != fileSize(archived) {
		return errors.New("the sizes differ")
	}
	page, otherPage := make([]byte, walPageSize), make([]byte, walPageSize)
	var start uint64
	for offset := uint64(0); offset < uint64(size); offset += walPageSize {
		if _, err := io.ReadFull(own, page); err != nil {
			return err
		}
		if _, err := io.ReadFull(other, otherPage); err != nil {
			return err
		}
		address := binary.NativeEndian.Uint64(page[pageAddressOffset:])
		if offset == 0 {
			start = address
		}
		if address == start+offset && !bytes.Equal(page, otherPage) {
			return fmt.Errorf("the WAL differs in the page at byte %d", offset)
		}
	}
	return nil
}
