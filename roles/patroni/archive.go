package patroni

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/postgres/tuning"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// admission keeps applications out of an empty cluster whose WAL archive holds another cluster's data, which happens
// when all database hosts were replaced. A later restore would discard whatever the applications had written. Nothing
// is removed; pgrun only postpones creating the applications' roles and databases.
type admission struct {
	withheld error // why the roles and databases were not created
	granted  bool
}

// isAdmitted reports whether the applications' roles and databases may be created. It
// never fails the run, because a later restore needs the rest of the host to be set up.
func (a *admission) isAdmitted(ctx context.Context, t *runner.Target) bool {
	if a.granted || !hasArchive(t.View) {
		return true
	}
	a.withheld = checkVacant(ctx, t)
	if t.Check && !runner.IsRefused(a.withheld) { // the archive may not be set up yet
		a.withheld = nil
	}
	if a.withheld != nil {
		t.Skip(ctx, "roles and databases of applications",
			"the archive may hold this cluster's data; site.yml checks it again once all hosts are set up")
	}
	return a.withheld == nil
}

// runAdmit implements the "admit" action. It opens a new cluster to applications after checking that the backup archive
// does not belong to an earlier cluster.
func (r *run) runAdmit(ctx context.Context, t *runner.Target) error {
	if r.admission.withheld == nil {
		return nil
	}
	switch err := awaitVacant(ctx, t); {
	case err == nil:
	case runner.IsRefused(err):
		// Stop the run on all hosts. Otherwise a new repository would get a backup of the empty cluster, and a restore would
		// prefer that backup.
		return modules.Hint(err, platform.EndsForAll)
	case runner.IsRefused(r.admission.withheld):
		return r.admission.withheld
	default: // after a disaster, a firewall, a newer version or an unmounted disk are all likely causes
		return runner.Refusing("the cluster is empty, and stays closed to applications until pgrun can check whether "+
			"backups of its data exist: %w", err).
			Next("fix that error, and run site.yml on all hosts").
			Next("or, to start without that repository, remove it from the inventory. If it is the only repository, see " +
				"\"Stop taking backups\" in docs/backups.md")
	}
	r.admission = admission{granted: true}
	return r.applyIfLeader(ctx, t)
}

// awaitVacant waits for the backup hosts, and refuses if their archive belongs to another cluster. The wait is needed
// with --local, where the backup hosts may be set up after this host.
//
// Bounded: the check reads only the list of backups.
func awaitVacant(ctx context.Context, t *runner.Target) error {
	if hosts := t.Group(runner.Backups); t.Check || len(hosts) == 0 || len(t.Unreached(hosts)) > 0 {
		return checkVacant(ctx, t)
	}
	var answer error
	end := time.Now().Add(t.Patience)
	err := t.Ensure(ctx, modules.Until{Name: "the archive is checked for backups", Every: 2 * time.Second,
		Deadline: t.Patience + 2*vacantDeadline, Met: func(ctx context.Context, _ modules.Reader) (string, error) {
			if answer = checkVacant(ctx, t); answer == nil || runner.IsRefused(answer) || time.Now().After(end) {
				return "", nil
			}
			return answer.Error(), nil
		}})
	return cmp.Or(err, answer)
}

// vacantDeadline is long enough for several unreachable repositories.
const vacantDeadline = 2 * time.Minute

func hasArchive(v *runner.View) bool { return v.Host.Archive() != nil }

// checkVacant returns a refusal if the archive belongs to another cluster. Any other error means that the check failed.
func checkVacant(ctx context.Context, t *runner.Target) error {
	_, err := t.Query(ctx, modules.Command{Argv: []string{t.Host.Archive().Vacant}, User: pgusers.Superuser,
		Deadline: vacantDeadline})
	var exit *modules.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	stderr := strings.TrimSpace(exit.Stderr)
	if exit.Code == platform.ArchiveTaken {
		return runner.Refusing("the cluster is empty, and stays closed to applications").
			Because("%s", stderr).
			Next("to restore those backups into this cluster, run `pgrun restore.yml -e latest=true`")
	}
	return errors.New(stderr)
}

// refuseNoArchive refuses to configure archiving before the archive program is installed. PostgreSQL exits immediately
// if it cannot run restore_command, so no replica could take over.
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
			return runner.Refusing("WAL archiving is configured, but %s is not installed on %s yet", program, t.Host.Name).
				Next("run site.yml without --tags, or add pgbackrest to the tags")
		}
	}
	return nil
}

// refuseLostArchive refuses an inventory that no longer has a backup repository, because the operator may just have
// forgotten to pass a file with -i. Such a run would stop archiving WAL and also remove the backup alerts.
func (own installedConfig) refuseLostArchive(_ context.Context, t *runner.Target) error {
	if hasArchive(t.View) || hasArchiveSetting(postgresSection(t.View)) {
		return nil
	}
	if !slices.Contains(own.PostgreSQL.CreateReplica, member.FromBackup) {
		return nil
	}
	return runner.Refusing("PostgreSQL would stop archiving its WAL").
		Because("the inventory no longer has a repository for backups").
		Next("add the repository again, or add a different one").
		Next("or, to continue without backups, set archive_command: %s in postgres.parameters, and see "+
			"\"Stop taking backups\" in docs/backups.md", tuning.NoArchive)
}

// hasArchiveSetting reports whether postgres.parameters configures WAL archiving explicitly. An empty archive_command
// does not count: PostgreSQL would keep all WAL until the disk is full.
func hasArchiveSetting(pg *postgres.Role) bool {
	set, _ := pg.Settings()
	written := slices.ContainsFunc(member.SortedNames(pg.Parameters),
		func(name string) bool { return strings.EqualFold(name, "archive_command") })
	return written && set["archive_command"] != "" || set["archive_library"] != "" ||
		rest.Meaning(set["archive_mode"]) == "off"
}
