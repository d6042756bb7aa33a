package diagnosis

import (
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/status/observed"
)

// dateArchives returns the repositories with the time of their newest commit. The one that has last received WAL may
// only be catching up.
func (v views) dateArchives() []observed.Archive {
	leader, _ := v.findLeader()
	archives := slices.Clone(v.archives)
	for i, a := range archives {
		archiver := subtractArchived(v.archivers[leader.Name], a)
		if archiver.Until.IsZero() {
			archiver.Until = v.findCompletion(a.Newest)
		}
		archives[i].Until = findNewestMoment(a, archiver)
	}
	return archives
}

// findCompletion returns when the first member had all of a segment, or zero.
func (v views) findCompletion(segment string) (first time.Time) {
	for _, member := range v.archivers {
		for _, s := range member.Segments {
			if s.Name == segment && (first.IsZero() || s.Completed < first.Unix()) {
				first = time.Unix(s.Completed, 0)
			}
		}
	}
	return first
}

// subtractArchived corrects the leader's report by what one repository has. PostgreSQL's queue overstates the backlog:
// a new leader archives its predecessor's WAL again, and a segment stays queued until all repositories have it.
func subtractArchived(leader observed.Archiver, a observed.Archive) observed.Archiver {
	var rest observed.Archiver
	for _, s := range leader.Segments {
		if s.Name <= a.Newest {
			rest.Until = time.Unix(s.Completed, 0)
		} else {
			rest.Bytes, rest.Age = rest.Bytes+s.Bytes, max(rest.Age, s.Age)
		}
	}
	switch {
	case rest.Until.IsZero(): // the repository ends before these segments
		return leader
	case rest.Age < observed.MinBacklogAge:
		return observed.Archiver{Until: rest.Until}
	}
	return rest
}
