// Package repo reads the contents of pgBackRest's repositories and interprets its errors.
package repo

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// The repository status codes that pgrun handles.
const (
	stateMissing    = 1  // the stanza's directory does not exist
	stateNoData     = 3  // the directory contains no stanza
	stateUnreadable = 99 // the repository is unreachable or unreadable
	// ioTimeout is in seconds. pgBackRest tries nine times, and the default is a minute each.
	ioTimeout = "--io-timeout=3"
)

// Stanza is a cluster's data in the repositories, as reported by `pgbackrest info`.
type Stanza struct {
	Name    string `json:"name"`
	Archive []struct {
		ID       string `json:"id"` // the directory name
		Database Place  `json:"database"`
		Min, Max string // segment names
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

// Place identifies the database cluster and the repository that a backup or archive belongs to.
type Place struct {
	ID         int `json:"id"`
	Repository int `json:"repo-key"`
}

// System is a cluster in the repository's history. PostgreSQL generates the identifier when the cluster is
// bootstrapped.
type System struct {
	Place
	Identifier json.Number `json:"system-id"`
	Version    string      `json:"version"`
}

// State is the status of a repository.
type State struct {
	Number int `json:"key"`
	Status struct {
		Code    int    `json:"code"`
		Message string `json:"message"`
	} `json:"status"`
}

// Backup is a backup set.
type Backup struct {
	Label     string                       `json:"label"`
	Type      string                       `json:"type"`      // full, diff or incr
	Reference []string                     `json:"reference"` // the labels of the backups that it depends on
	Prior     string                       `json:"prior"`     // the backup that it builds on, or ""
	Database  Place                        `json:"database"`
	Error     bool                         `json:"error"` // pages with wrong checksums
	Archive   struct{ Start, Stop string } `json:"archive"`
	Info      struct {
		Size       int64 `json:"size"` // of the database
		Repository struct {
			Size      int64 `json:"size"`     // of the backup, including those that it depends on
			Delta     int64 `json:"delta"`    // of the backup alone
			BlockMaps int64 `json:"size-map"` // 0 unless it is block incremental
		} `json:"repository"`
	} `json:"info"`
	LSN       struct{ Start, Stop string } `json:"lsn"`       // the WAL between them belongs to the backup
	Timestamp struct{ Start, Stop int64 }  `json:"timestamp"` // seconds since 1970
	// Tablespaces is filled only by the Tablespaces function.
	Tablespaces []Tablespace `json:"tablespace"`
	// Damaged is filled only by DamagedFiles.
	Damaged []string `json:"error-list"`
}

var labelForm = regexp.MustCompile(`^[0-9]{8}-[0-9]{6}F(_[0-9]{8}-[0-9]{6}[DI])?$`)

// IsLabel reports whether a string has the format of a pgBackRest backup label.
func IsLabel(text string) bool { return labelForm.MatchString(text) }

// fillSizes estimates the size in the repository of block incremental backups, which pgBackRest does not report. The
// sum of a long chain would count a block many times, so it is that of the full backup, scaled to the data.
func (s Stanza) fillSizes() {
	for i, b := range s.Backups {
		if b.Info.Repository.Size > 0 {
			continue
		}
		size := b.Info.Repository.Delta
		for _, full := range s.Backups[:i] {
			if full.Type == "full" && full.Database == b.Database && slices.Contains(b.Reference, full.Label) {
				growth := float64(b.Info.Size) / float64(max(full.Info.Size, 1))
				size = max(size, int64(float64(full.Info.Repository.Delta)*growth))
			}
		}
		s.Backups[i].Info.Repository.Size = size
	}
}

// RefuseOldReader refuses a backup that this host's pgBackRest cannot read, as may happen on a clone or on new hosts.
// Version 2.45 would spin without an error.
func (b Backup) RefuseOldReader(ctx context.Context, r modules.Reader) error {
	if b.Info.Repository.BlockMaps == 0 {
		return nil
	}
	version, err := apt.InstalledVersion(ctx, r, "pgbackrest")
	if err != nil {
		return err
	}
	if !versions.Older(version, "2.46") {
		return nil
	}
	return runner.Refusing("the backup %s is block incremental, which pgBackRest %s cannot read", b.Label,
		versions.Upstream(version)).
		Next("install pgBackRest 2.55 or later on this cluster's hosts, for example from the source pgdg")
}

// End returns when the backup completed. The cluster can be restored to any later point in time.
func (b Backup) End() time.Time { return time.Unix(b.Timestamp.Stop, 0) }

// Of returns the state of a repository.
func (s Stanza) Of(number int) (state State) {
	state, _ = lists.Find(s.Repositories, func(known State) bool { return known.Number == number })
	return state
}

// Current returns the system identifier of the cluster that a repository currently archives, or "" if there is none.
func (s Stanza) Current(number int) string {
	for _, known := range slices.Backward(s.Systems) {
		if known.Repository == number {
			return known.Identifier.String()
		}
	}
	return ""
}

// Prefer keeps only the backups that have the given system identifier. If there are none, it keeps all backups.
func (s Stanza) Prefer(system string) Stanza {
	own := slices.DeleteFunc(slices.Clone(s.Backups), func(b Backup) bool { return s.systemID(b.Database) != system })
	if len(own) > 0 {
		s.Backups = own
	}
	return s
}

// Having returns the numbers of the repositories that archive WAL for b's cluster.
func (s Stanza) Having(b Backup) (numbers []int) {
	of := slices.IndexFunc(s.Systems, func(known System) bool { return known.Place == b.Database })
	for _, known := range s.Systems {
		if of >= 0 && known.Identifier == s.Systems[of].Identifier && !slices.Contains(numbers, known.Repository) {
			numbers = append(numbers, known.Repository)
		}
	}
	return numbers
}

// SameCluster reports whether two backups were taken from the same cluster.
func (s Stanza) SameCluster(a, b Backup) bool {
	return s.systemID(a.Database) == s.systemID(b.Database)
}

// Last returns the newest backup in a repository, or in any repository if number is 0.
func (s Stanza) Last(number int) (Backup, bool) {
	for _, b := range slices.Backward(s.Backups) {
		if number == 0 || b.Database.Repository == number {
			return b, true
		}
	}
	return Backup{}, false
}

// Empty reports whether the repository has no stanza for the cluster yet.
func (s State) Empty() bool { return s.Status.Code == stateMissing || s.Status.Code == stateNoData }

// Size formats a number of bytes in human-readable form.
func Size(bytes int64) string {
	if bytes < 1e9 {
		return fmt.Sprintf("%d MB", (bytes+999999)/1e6)
	}
	return fmt.Sprintf("%.1f GB", float64(bytes)/1e9)
}

// BackedUp reports whether a repository has a backup of the cluster that it currently archives. This is false right
// after a major upgrade, when all backups are of the old version.
func (s Stanza) BackedUp(number int) bool {
	last, there := s.Last(number)
	for _, known := range slices.Backward(s.Systems) {
		if known.Repository == number {
			return there && last.Database == known.Place
		}
	}
	return there
}

// Major returns the PostgreSQL major version of a backup, or 0 if it is unknown.
func (s Stanza) Major(b Backup) (major int) {
	for _, known := range s.Systems {
		if known.Place == b.Database {
			major, _ = strconv.Atoi(known.Version)
		}
	}
	return major
}
