package walindex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/bits"
	"path"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

// PostgreSQL allows segments of 1 MB to 1 GB.
const minSegmentBits, maxSegmentBits = 20, 30

// DeriveBits compares a backup's start LSN with its segment: if 0/5000028 is in segment 5, the result is 24. It returns
// 0 if each backup starts in the first segment of a 4 GB block, which does not reveal the size.
func DeriveBits(backups []Backup) int {
	for _, b := range backups {
		if len(b.Start) != wal.NameLength || wal.SegmentOf(b.Start).Index == 0 {
			continue
		}
		position, _ := wal.ParseLSN(b.LSN)
		for bits := minSegmentBits; bits <= maxSegmentBits; bits++ {
			if uint32(position)>>bits == wal.SegmentOf(b.Start).Index {
				return bits
			}
		}
	}
	return 0
}

var errUnknownSize = errors.New("the size of WAL segments is unknown, since the archive has none to read: " +
	"run backup.yml")

// ReadBits takes log2 of the size from the header of a directory's smallest segment. The file's beginning is enough.
func ReadBits(files Files, get func(file string) (string, error)) (int, error) {
	smallest := findSmallest(files)
	if smallest == "" {
		return 0, errUnknownSize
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

func findSmallest(files Files) (smallest string) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		isReadable := IsSegment(name) && path.Ext(name) == ".zst" && files[name].Size > 0
		if isReadable && (smallest == "" || files[name].Size < files[smallest].Size) {
			smallest = name
		}
	}
	return smallest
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
