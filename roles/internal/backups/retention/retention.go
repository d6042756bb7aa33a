// Package retention tells which backups a repository keeps, and which of them a change of its settings would lose.
package retention

import (
	"slices"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
)

// Repository is a location for backups.
type Repository struct {
	Number int
	Name   string // its backup host, "s3" or "folder"
	Title  string
	Dir    string // "" for S3
}

// MaxCount is the highest retention that pgBackRest accepts.
const MaxCount = 9999999

// IsFull reports whether b is a full backup.
func IsFull(b repo.Backup) bool { return b.Type == "full" }

// FilterBackups returns the backups that match.
func FilterBackups(all []repo.Backup, matches func(repo.Backup) bool) []repo.Backup {
	return slices.DeleteFunc(slices.Clone(all), func(b repo.Backup) bool { return !matches(b) })
}
