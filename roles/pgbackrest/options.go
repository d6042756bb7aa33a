package pgbackrest

import (
	"maps"

	"github.com/pgrun/pgrun/roles/internal/backups/options"
)

// Options are further options of pgBackRest, by command. A value is a scalar, a secret or a list.
type Options struct {
	// For every command that has the option.
	Global map[string]any `yaml:"global"`
	// For backups, and the expiry after each.
	Backup map[string]any `yaml:"backup"`
	// For restores, restore tests, copies and new replicas.
	Restore map[string]any `yaml:"restore"`
	// For archiving WAL.
	ArchivePush map[string]any `yaml:"archive-push"`
	// For reading WAL from the archive.
	ArchiveGet map[string]any `yaml:"archive-get"`
	// For the test that WAL arrives.
	Check map[string]any `yaml:"check"`
	// For backup-expire.yml.
	Expire map[string]any `yaml:"expire"`
	// For `pgbackrest verify`, which pgrun does not run.
	Verify map[string]any `yaml:"verify"`
	// For the TLS server.
	Server map[string]any `yaml:"server"`
}

func (o *Options) sections() options.Sections {
	if o == nil {
		return nil
	}
	return options.Sections{
		"global": o.Global, "backup": o.Backup, "restore": o.Restore, "archive-push": o.ArchivePush,
		"archive-get": o.ArchiveGet, "check": o.Check, "expire": o.Expire, "verify": o.Verify, "server": o.Server,
	}
}

// withKeepDiff returns a copy that keeps so many differential backups, or all for 0.
func (o *Options) withKeepDiff(count int) *Options {
	var changed Options
	if o != nil {
		changed = *o
	}
	changed.Global, changed.Backup = maps.Clone(changed.Global), maps.Clone(changed.Backup)
	delete(changed.Global, options.KeepDiff)
	delete(changed.Backup, options.KeepDiff)
	if count > 0 {
		own := map[string]any{options.KeepDiff: count}
		maps.Copy(own, changed.Backup)
		changed.Backup = own
	}
	return &changed
}
