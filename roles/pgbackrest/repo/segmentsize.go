package repo

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/bits"
	"path"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/pgrun/pgrun/internal/wal"
)

// PostgreSQL allows segments of 1 MB to 1 GB.
const minSegmentBits, defaultSegmentBits, maxSegmentBits = 20, 24, 30

// readSegmentBits returns log2 of a cluster's WAL segment size. pgBackRest does not report it.
func (s Stanza) readSegmentBits(ctx context.Context, a archive, of Place) (int, error) {
	if known := s.deriveSegmentBits(of); known != 0 {
		return known, nil
	}
	for _, known := range s.Archive {
		number := known.Database.Repository
		if a.dirs[number] == "" || s.systemID(known.Database) != s.systemID(of) || len(known.Max) != wal.NameLength {
			continue
		}
		dir := a.dirs[number] + "/" + known.Max[:16]
		list, err := a.runRepoCommand(ctx, number, "repo-ls", dir, "--output=json")
		if err != nil {
			return 0, err
		}
		return readHeaderBits(list, "", func(file string) (string, error) {
			return a.runRepoCommand(ctx, number, "repo-get", dir+"/"+file)
		})
	}
	return defaultSegmentBits, nil // the archive has no segment, so the size decides nothing
}

// GuessSegmentSize returns the size of a backup's WAL segments, or the default if the backups do not reveal it.
func (s Stanza) GuessSegmentSize(b Backup) int64 {
	return 1 << cmp.Or(s.deriveSegmentBits(b.Database), defaultSegmentBits)
}

// deriveSegmentBits compares a backup's start LSN with its segment: if 0/5000028 is in segment 5, the result is 24. It
// returns 0 if each backup starts in the first segment of a 4 GB block, which does not reveal the size.
func (s Stanza) deriveSegmentBits(of Place) int {
	for _, b := range s.Backups {
		if b.Database != of || len(b.Archive.Start) != wal.NameLength || wal.SegmentOf(b.Archive.Start).Index == 0 {
			continue
		}
		for bits := minSegmentBits; bits <= maxSegmentBits; bits++ {
			if uint32(Position(b.LSN.Start))>>bits == wal.SegmentOf(b.Archive.Start).Index {
				return bits
			}
		}
	}
	return 0
}

// readHeaderBits takes the size from the header of a segment: the smallest one with a prefix in the JSON output of
// repo-ls. The beginning of the file is enough.
func readHeaderBits(list, prefix string, get func(file string) (string, error)) (int, error) {
	var files map[string]struct{ Size int64 }
	if err := json.Unmarshal([]byte(list), &files); err != nil {
		return 0, fmt.Errorf("pgbackrest repo-ls: %w", err)
	}
	var smallest string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		isSegment := segmentFile.MatchString(path.Base(name)) && path.Ext(name) == ".zst" && files[name].Size > 0
		if isSegment && strings.HasPrefix(name, prefix) && (smallest == "" || files[name].Size < files[smallest].Size) {
			smallest = name
		}
	}
	if smallest == "" {
		return 0, errors.New("the size of WAL segments is unknown, since the archive has none to read: run backup.yml")
	}
	content, err := get(smallest)
	if err != nil {
		return 0, err
	}
	known, err := parseHeaderBits(content)
	if err != nil {
		return 0, fmt.Errorf("the archived segment %s is damaged (%w): run backup.yml", smallest, err)
	}
	return known, nil
}

func parseHeaderBits(compressed string) (int, error) {
	const sizeOffset = 32 // of xlp_seg_size in the first page's header
	r, err := zstd.NewReader(strings.NewReader(compressed), zstd.WithDecoderConcurrency(1),
		zstd.WithDecoderMaxWindow(128<<20))
	if err != nil {
		return 0, err
	}
	defer r.Close()
	header := make([]byte, sizeOffset+4)
	if _, err := io.ReadFull(r, header); err != nil {
		return 0, err
	}
	size := binary.NativeEndian.Uint32(header[sizeOffset:])
	if bits.OnesCount32(size) != 1 || size < 1<<minSegmentBits || size > 1<<maxSegmentBits {
		return 0, fmt.Errorf("its header has a size of %d bytes", size)
	}
	return bits.TrailingZeros32(size), nil
}
