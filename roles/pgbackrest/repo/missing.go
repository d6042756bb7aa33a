package repo

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// overtaking is for how many seconds later segments may arrive before one.
const overtaking = 600

// Missing counts the segments of WAL that a repository lacks since its oldest backup, and since its last.
type Missing struct{ SinceOldest, SinceLast int64 }

// Missing is for the stanza of one repository. It returns nil if no backup tells yet what there should be. list
// is the JSON of a recursive repo-ls of the archive, begun at now. get reads a file of that list.
func (s Stanza) Missing(list string, now time.Time, get func(file string) (string, error)) (*Missing, error) {
	if len(s.Archive) == 0 {
		return nil, nil
	}
	var files map[string]struct{ Time int64 }
	if err := json.Unmarshal([]byte(list), &files); err != nil {
		return nil, fmt.Errorf("pgbackrest repo-ls: %w", err)
	}
	current := s.Archive[len(s.Archive)-1]
	backups := slices.DeleteFunc(slices.Clone(s.Backups), func(b Backup) bool { return b.Database != current.Database })
	a, arrived := archive{bits: s.segmentBits(current.Database)}, arrivals(files, current.ID, backups, now)
	if a.bits == 0 || len(arrived) == 0 {
		return nil, nil
	}
	// Without the history, the newest timeline is all that a restore can follow.
	newest := int(field(slices.Max(slices.Collect(maps.Keys(arrived))), 0))
	file, text := current.ID+"/"+history(newest), ""
	_, hasHistory := files[file]
	if hasHistory {
		var err error
		if text, err = get(file); err != nil {
			return nil, err
		}
	}
	if err := a.trace(text, newest); err != nil {
		return nil, err
	}
	starts := a.starts(backups)
	if len(starts) > 0 {
		return &Missing{a.holes(starts[0], arrived, now), a.holes(starts[len(starts)-1], arrived, now)}, nil
	}
	if newest > 1 && !hasHistory {
		return nil, fmt.Errorf("%s is missing, and no backup is as new: run backup.yml", file)
	}
	return nil, nil
}

// arrivals returns when each segment of an archive came, and 0 for one that must have come and is not there.
func arrivals(files map[string]struct{ Time int64 }, id string, backups []Backup, now time.Time) map[string]int64 {
	arrived := map[string]int64{}
	for _, b := range backups {
		// A backup ends when its last segment is there. Without this, nobody would miss the newest WAL.
		if len(b.Archive.Stop) == nameLength && b.Timestamp.Stop < now.Unix()-overtaking {
			arrived[b.Archive.Stop] = 0
		}
	}
	for file, of := range files {
		parts := strings.Split(file, "/")
		if len(parts) == 3 && parts[0] == id && folder.MatchString(parts[1]) && segment.MatchString(parts[2]) {
			arrived[parts[2][:nameLength]] = of.Time
		}
	}
	return arrived
}

// starts returns the first segments of the backups that lead to the newest timeline.
func (a *archive) starts(backups []Backup) (numbers []uint64) {
	for _, b := range backups {
		first := uint64(0)
		for _, s := range a.path {
			if name := b.Archive.Start; len(name) == nameLength && int(field(name, 0)) == s.timeline &&
				first <= a.count(name) && a.count(name) <= s.next {
				numbers = append(numbers, a.count(name))
			}
			first = s.next
		}
	}
	return numbers
}

// holes counts what is missing from a segment on. A time in the future is that of a wrong clock.
func (a *archive) holes(next uint64, arrived map[string]int64, now time.Time) (missing int64) {
	for _, name := range slices.Sorted(maps.Keys(arrived)) { // on one path, later timelines have later segments
		number := a.count(name)
		if number < next || a.name(number) != name {
			continue
		}
		if math.Abs(float64(now.Unix()-arrived[name])) > overtaking {
			missing += int64(number - next)
		}
		if arrived[name] == 0 {
			missing++
		}
		next = number + 1
	}
	return missing
}
