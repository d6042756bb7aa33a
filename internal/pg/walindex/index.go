package walindex

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// maxAge is how long a listing counts. It bounds the time for which a lost segment goes unnoticed, also without a scan.
const maxAge = 24 * time.Hour

// Index holds the directories of one archive that were complete when they were listed. It never holds a gap: such a
// directory is listed each time, so that a segment that comes back counts at once. The zero value is empty.
type Index struct {
	mu   sync.Mutex
	dirs map[uint64]entry
}

// entry is stored as it is: change indexFormat with it.
type entry struct {
	Dir             uint64
	Listed          int64 // seconds since 1970
	Modified        int64 // see Lister.Modified
	Earliest, Until int64 // see Range
}

const indexFormat = "1"

func dirKey(dir string) uint64 {
	key, _ := strconv.ParseUint(dir, 16, 64)
	return key
}

func (x *Index) lookup(dir string) (_ entry, isValid bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.dirs[dirKey(dir)]
	age := time.Since(time.Unix(e.Listed, 0))
	return e, age >= 0 && age < maxAge
}

func (x *Index) remember(e entry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.dirs == nil {
		x.dirs = map[uint64]entry{}
	}
	x.dirs[e.Dir] = e
}

// Forget has the directories listed again.
func (x *Index) Forget(dirs ...string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, dir := range dirs {
		delete(x.dirs, dirKey(dir))
	}
}

// Store is the file in which the scan keeps the index of one repository.
type Store struct {
	File string
	// Local is the archive's directory, or "" if it is not in this host's file system.
	Local string

	identity string
}

// NewStore takes pgBackRest's directory and the text of its configuration, a repository's number, the archive's path in
// that repository, and the cluster's system identifier.
func NewStore(dir, config string, number int, archive, system string) Store {
	options := map[string]string{}
	for line := range strings.Lines(config) {
		name, value, _ := strings.Cut(line, "=")
		options[strings.TrimSpace(name)] = strings.TrimSpace(value)
	}
	get := func(name string) string { return options[fmt.Sprintf("repo%d-%s", number, name)] }
	s := Store{
		File:     fmt.Sprintf("%s/wal-index-%d", dir, number),
		identity: fmt.Sprintln(indexFormat, get("host"), get("s3-endpoint"), get("s3-bucket"), get("path"), archive, system),
	}
	if get("host") == "" && get("s3-bucket") == "" && get("path") != "" {
		s.Local = get("path") + "/" + archive
	}
	return s
}

// Encode returns the file's content: a checksum, and the entries. An empty index has none.
func (s Store) Encode(x *Index) []byte {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.dirs) == 0 {
		return nil
	}
	body, _ := binary.Append(nil, binary.LittleEndian, slices.Collect(maps.Values(x.dirs))) // numbers cannot fail
	return append(s.computeChecksum(body), body...)
}

// Decode returns an empty index if the content is damaged, or is of another archive or format.
func (s Store) Decode(content []byte) *Index {
	x := &Index{}
	if len(content) < sha256.Size || !bytes.HasPrefix(content, s.computeChecksum(content[sha256.Size:])) {
		return x
	}
	entries := make([]entry, (len(content)-sha256.Size)/binary.Size(entry{}))
	_, _ = binary.Decode(content[sha256.Size:], binary.LittleEndian, entries) // the content is long enough
	for _, e := range entries {
		x.remember(e)
	}
	return x
}

func (s Store) computeChecksum(body []byte) []byte {
	sum := sha256.Sum256(append([]byte(s.identity), body...))
	return sum[:]
}

// Run holds what one run has listed on a host, so that its checks share their listings. The zero value is empty.
type Run struct{ indexes sync.Map }

type runKey struct{}

// WithRun returns a context whose listings are kept in the run.
func WithRun(ctx context.Context, r *Run) context.Context { return context.WithValue(ctx, runKey{}, r) }

// Afresh returns a context in which the run's earlier listings do not count.
func Afresh(ctx context.Context) context.Context { return WithRun(ctx, &Run{}) }

// OfRun returns the run's index of an archive. Outside a run it is empty.
func OfRun(ctx context.Context, archive string) *Index {
	x := &Index{}
	if r, isRun := ctx.Value(runKey{}).(*Run); isRun {
		stored, _ := r.indexes.LoadOrStore(archive, x)
		x, _ = stored.(*Index)
	}
	return x
}
