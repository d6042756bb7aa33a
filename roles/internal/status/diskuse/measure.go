package diskuse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/mounts"
	"github.com/pgrun/pgrun/modules"
)

const (
	countTimeout  = 2 * time.Second
	searchTimeout = time.Second
	holderTimeout = 3 * time.Second // for all open files of a busy host

	// minInodes is the least that du reports of a directory.
	minInodes = 100
	// maxDirSize is the size of a directory with too many names to hold in memory. A name takes about bytesPerName.
	maxDirSize   = 4 << 20
	bytesPerName = 32
)

// entry is a file, or a directory with all that is in it.
type entry struct {
	path   string
	amount int64
}

// measurePlaces fills in the entries. One du gets all places, since it counts nothing twice: so data that a link leads
// to is never taken for other files.
func (s survey) measurePlaces(ctx context.Context, places []place) (isComplete bool) {
	argv := []string{"du", "--one-file-system", "--dereference-args", "--null"}
	if s.disk.HasNoInodes {
		argv = append(argv, "--inodes", fmt.Sprint("--threshold=", minInodes))
	} else {
		argv = append(argv, "--all", "--block-size=1", fmt.Sprint("--threshold=", (s.disk.Size-s.disk.Free)/200+1))
	}
	for _, p := range places {
		argv = append(argv, p.dir)
	}
	counting, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	result, err := s.Query(counting, modules.Command{Argv: argv})
	var entries []entry
	if result != nil {
		entries = parseEntries(string(result.Stdout))
	}
	_, hasExited := errors.AsType[*modules.ExitError](err) // as it does if a file vanishes
	isComplete = result != nil && (err == nil || hasExited)
	if s.disk.HasNoInodes && !isComplete {
		entries = append(entries, s.findCrowdedDirs(ctx, entries)...)
	}
	for _, e := range entries {
		if i := slices.IndexFunc(places, func(p place) bool { return isWithin(e.path, p.dir) }); i >= 0 {
			places[i].entries = append(places[i].entries, e)
		}
	}
	return isComplete
}

func parseEntries(output string) (entries []entry) {
	lines := strings.Split(output, "\x00")
	for _, line := range lines[:len(lines)-1] {
		number, name, _ := strings.Cut(line, "\t")
		if amount, err := strconv.ParseInt(number, 10, 64); err == nil {
			entries = append(entries, entry{name, amount})
		}
	}
	return entries
}

// findCrowdedDirs estimates the files in the directories that du has not finished, from the directories' own sizes.
func (s survey) findCrowdedDirs(ctx context.Context, counted []entry) (crowded []entry) {
	const minCrowded = 10_000
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	table, _ := mounts.Read(ctx, s)
	skipped := map[string]bool{}
	for dir := range table {
		skipped[dir] = dir != s.disk.Mount
	}
	for _, e := range counted {
		skipped[e.path] = true
	}
	for queue := []string{s.disk.Mount}; len(queue) > 0 && ctx.Err() == nil; queue = queue[1:] {
		if skipped[queue[0]] {
			continue
		}
		switch stat, _ := s.Lstat(ctx, queue[0]); {
		case stat == nil || !stat.Mode.IsDir():
		case stat.Size/bytesPerName >= minCrowded:
			crowded = append(crowded, entry{queue[0], stat.Size / bytesPerName})
		default:
			queue = append(queue, s.listMatching(ctx, queue[0], "*")...)
		}
	}
	return crowded
}

// listNames returns nothing for a directory that is gone, or too large.
func (s survey) listNames(ctx context.Context, dir string) []string {
	if stat, _ := s.Lstat(ctx, dir); stat == nil || stat.Size > maxDirSize {
		return nil
	}
	names, _ := s.ReadDir(ctx, dir)
	return names
}

// isCounted reports whether du has got to the end of the place.
func (p place) isCounted() bool {
	return len(p.entries) > 0 && p.entries[len(p.entries)-1].path == p.dir
}

// sumEntries adds up the outermost entries. du prints a directory after its content.
func (p place) sumEntries() (sum int64) {
	var outer string
	for _, e := range slices.Backward(p.entries) {
		if outer == "" || !isWithin(e.path, outer) {
			sum, outer = sum+e.amount, e.path
		}
	}
	return sum
}

// findLargest follows the largest entry downwards, as long as it has a third of the place.
func (p place) findLargest() string {
	largest, third := p.dir, p.sumEntries()/3
	for _, e := range p.sortEntries() {
		if e.amount > third && isWithin(e.path, largest) {
			largest = path.Clean(e.path)
		}
	}
	return largest
}

// sortEntries returns the entries, the largest first.
func (p place) sortEntries() []entry {
	return slices.SortedStableFunc(slices.Values(p.entries), func(a, b entry) int {
		return cmp.Compare(b.amount, a.amount)
	})
}
