package patroni

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// fromBackup is the method that creates a replica from a backup. It is configured only while a role archives the WAL.
const fromBackup = "from_backup"

// refuseNoArchive refuses to have the server ask a program for WAL that is not there yet.
// PostgreSQL ends at once where it cannot run restore_command, so no replica could take over.
func refuseNoArchive(ctx context.Context, t *runner.Target) error {
	archive := t.Host.Archive()
	if archive == nil || t.Check {
		return nil
	}
	for _, command := range []string{archive.Get, archive.Push} {
		program, _, _ := strings.Cut(command, " ")
		if stat, err := modules.Lookup(ctx, t, program); err != nil {
			return err
		} else if stat == nil {
			return runner.Refuse("PostgreSQL is to archive its WAL, and %s is not on %s yet: run site.yml without --tags, or with pgbackrest among them", program, t.Host.Name)
		}
	}
	return nil
}

// refuseLostArchive refuses an inventory that no longer has a repository: somebody may have forgotten to pass
// a file with -i. The run would discard new WAL, and remove the alerts about backups too.
func refuseLostArchive(ctx context.Context, o *runner.Observer) error {
	if archives(o.View) || decidesOnArchive(postgresSection(o.View)) {
		return nil
	}
	if own, err := conf.Read(ctx, o); err != nil || !slices.Contains(own.PostgreSQL.CreateReplica, fromBackup) {
		return nil // without a configuration, Apply reports why
	}
	return runner.Refuse("PostgreSQL would stop archiving its WAL: the inventory no longer has a repository for backups. Put the repository back, or add another one. "+
		"To go on without backups, write archive_command: %s in postgres.parameters, "+
		"and see \"Stop taking backups\" in docs/backups.md", postgres.NoArchive)
}

// decidesOnArchive reports whether postgres.parameters says what becomes of the WAL. An empty
// archive_command does not: PostgreSQL would keep all WAL until the disk is full.
func decidesOnArchive(pg *postgres.Role) bool {
	set, _ := pg.Settings()
	written := slices.ContainsFunc(sortedNames(pg.Parameters), func(name string) bool { return strings.EqualFold(name, "archive_command") })
	return written && set["archive_command"] != "" || set["archive_library"] != "" || rest.Meaning(set["archive_mode"]) == "off"
}
