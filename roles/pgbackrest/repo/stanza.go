// Package repo knows what pgBackRest has in its repositories, and what its errors mean.
package repo

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// The codes of a repository's state that matter here.
const (
	stateMissing = 1  // it has no folder for the stanza
	stateNoData  = 3  // the folder has no stanza in it
	stateUnread  = 99 // it does not answer, or cannot be read
	// ioTimeout is in seconds. pgBackRest tries nine times, and the default is a minute each.
	ioTimeout = "--io-timeout=3"
)

// Stanza is what the repositories have of a cluster, as `pgbackrest info` tells it.
type Stanza struct {
	Name    string `json:"name"`
	Archive []struct {
		ID       string `json:"id"` // the name of its folder
		Database Place  `json:"database"`
		Min, Max string // names of segments
	} `json:"archive"`
	Backups      []Backup `json:"backup"` // oldest first
	Systems      []System `json:"db"`
	Repositories []State  `json:"repo"`
	Status       struct {
		Lock struct {
			Backup struct {
				Held bool `json:"held"`
			} `json:"backup"`
		} `json:"lock"`
	} `json:"status"`
}

// Place says of which server something is, and in which repository.
type Place struct {
	ID         int `json:"id"`
	Repository int `json:"repo-key"`
}

// System is a cluster that the repository has known: PostgreSQL makes the identifier when the
// cluster is founded.
type System struct {
	Place
	Identifier json.Number `json:"system-id"`
	Version    string      `json:"version"`
}

// State is that of a repository.
type State struct {
	Number int `json:"key"`
	Status struct {
		Code    int    `json:"code"`
		Message string `json:"message"`
	} `json:"status"`
}

// Backup is a set that can be restored.
type Backup struct {
	Label     string                       `json:"label"`
	Type      string                       `json:"type"`      // full, diff or incr
	Reference []string                     `json:"reference"` // the labels of the backups that it rests on
	Database  Place                        `json:"database"`
	Error     bool                         `json:"error"` // pages with wrong checksums
	Archive   struct{ Start, Stop string } `json:"archive"`
	Info      struct {
		Size       int64 `json:"size"` // of the database
		Repository struct {
			Size int64 `json:"size"` // of the backup, with those that it rests on
		} `json:"repository"`
	} `json:"info"`
	LSN       struct{ Start, Stop string } `json:"lsn"`       // the WAL between them belongs to the backup
	Timestamp struct{ Start, Stop int64 }  `json:"timestamp"` // seconds since 1970
	// Tablespaces are known only through the function of that name.
	Tablespaces []Tablespace `json:"tablespace"`
}

var label = regexp.MustCompile(`^[0-9]{8}-[0-9]{6}F(_[0-9]{8}-[0-9]{6}[DI])?$`)

// IsLabel reports whether a text has the form in which pgBackRest names backups.
func IsLabel(text string) bool { return label.MatchString(text) }

// End returns when the backup was complete. The cluster can be restored to any moment after it.
func (b Backup) End() time.Time { return time.Unix(b.Timestamp.Stop, 0) }

// Of returns the state of a repository.
func (s Stanza) Of(number int) (state State) {
	for _, known := range s.Repositories {
		if known.Number == number {
			return known
		}
	}
	return state
}

// Current returns the identifier of the cluster that a repository archives now, "" for none.
func (s Stanza) Current(number int) string {
	for _, known := range slices.Backward(s.Systems) {
		if known.Repository == number {
			return known.Identifier.String()
		}
	}
	return ""
}

// Prefer leaves out the backups of other clusters if there are any of this one, whose identifier is given.
func (s Stanza) Prefer(system string) Stanza {
	own := slices.DeleteFunc(slices.Clone(s.Backups), func(b Backup) bool { return s.system(b.Database) != system })
	if len(own) > 0 {
		s.Backups = own
	}
	return s
}

// Having returns the repositories that archive the cluster of a backup.
func (s Stanza) Having(b Backup) (numbers []int) {
	of := slices.IndexFunc(s.Systems, func(known System) bool { return known.Place == b.Database })
	for _, known := range s.Systems {
		if of >= 0 && known.Identifier == s.Systems[of].Identifier && !slices.Contains(numbers, known.Repository) {
			numbers = append(numbers, known.Repository)
		}
	}
	return numbers
}

// SameCluster reports whether two backups are of one cluster.
func (s Stanza) SameCluster(a, b Backup) bool { return s.system(a.Database) == s.system(b.Database) }

// Last returns the newest backup of a repository; 0 is any.
func (s Stanza) Last(number int) (Backup, bool) {
	for _, b := range slices.Backward(s.Backups) {
		if number == 0 || b.Database.Repository == number {
			return b, true
		}
	}
	return Backup{}, false
}

// Empty reports whether the repository has nothing of the cluster yet.
func (s State) Empty() bool { return s.Status.Code == stateMissing || s.Status.Code == stateNoData }

// Size writes a number of bytes for people.
func Size(bytes int64) string {
	if bytes < 1e9 {
		return fmt.Sprintf("%d MB", (bytes+999999)/1e6)
	}
	return fmt.Sprintf("%.1f GB", float64(bytes)/1e9)
}

// BackedUp reports whether a repository has a backup of the cluster that it archives now. After a major upgrade
// it has only those of the former version.
func (s Stanza) BackedUp(number int) bool {
	last, there := s.Last(number)
	for _, known := range slices.Backward(s.Systems) {
		if known.Repository == number {
			return there && last.Database == known.Place
		}
	}
	return there
}

// Major returns the major version of PostgreSQL that a backup is of, 0 if that is not known.
func (s Stanza) Major(b Backup) (major int) {
	for _, known := range s.Systems {
		if known.Place == b.Database {
			major, _ = strconv.Atoi(known.Version)
		}
	}
	return major
}
