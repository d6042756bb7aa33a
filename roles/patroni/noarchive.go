package patroni

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// fromBackup is the method for new replicas that a member has while a role keeps its WAL.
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

// refuseLostArchive refuses to end the archive because the inventory has no repository: it may be in a file
// that somebody forgot to name. The WAL would be discarded, and the alerts about backups would be removed too.
func refuseLostArchive(ctx context.Context, o *runner.Observer) error {
	if archives(o.View) {
		return nil
	}
	for name, value := range postgresSection(o.View).Parameters {
		if strings.EqualFold(name, "archive_command") && value != nil {
			return nil
		}
	}
	if own, err := conf.Read(ctx, o); err != nil || !slices.Contains(own.PostgreSQL.CreateReplica, fromBackup) {
		return nil // without a configuration, Apply reports why
	}
	return runner.Refuse("PostgreSQL would stop archiving its WAL: the inventory no longer has a repository for backups. Put it back, or add another one. "+
		"To go on without backups, write archive_command: %s in postgres.parameters, and see \"Stop taking backups\" in docs/day-two.md", postgres.NoArchive)
}
