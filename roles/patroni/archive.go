package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// admission keeps applications out of an empty cluster whose archive is another one's. That is so when all database
// hosts have been replaced, and the restore would discard what applications wrote meanwhile. Nothing is taken away
// for it: their roles and databases are only not made.
type admission struct {
	withheld error // why they have not been made
	granted  bool
}

// ask is a [postgres.Admission]. It does not fail, since the restore needs the rest of the host's roles.
func (a *admission) ask(ctx context.Context, t *runner.Target) bool {
	if a.granted || !archives(t.View) {
		return true
	}
	a.withheld = vacant(ctx, t)
	if t.Check && !runner.IsRefused(a.withheld) { // the archive may not be set up yet
		a.withheld = nil
	}
	if a.withheld != nil {
		t.Skip(ctx, "roles and databases of applications",
			"the archive may have the data of this cluster; site.yml asks it again when all hosts are set up")
	}
	return a.withheld == nil
}

// admit is the action admit, for when the hosts of the archive have been set up too. Its refusal ends the run
// everywhere: a new repository would get a backup of the empty cluster, and a restore would prefer that.
func (r *Role) admit(ctx context.Context, t *runner.Target) error {
	if r.admission.withheld == nil {
		return nil
	}
	switch err := awaitVacant(ctx, t); {
	case err == nil:
	case runner.IsRefused(err):
		return modules.Hint(err, runner.EndsForAll)
	case runner.IsRefused(r.admission.withheld):
		return r.admission.withheld
	default: // a firewall, a newer version and a disk that is not mounted are all likely after a disaster
		return runner.Refusing("the cluster is empty, and stays closed to applications until it is known whether there are "+
			"backups of its data: %w", err).
			Next("correct that, and run site.yml on all hosts").
			Next("or, to begin without that repository, take it out of the inventory; if it is the only one, " +
				"see \"Stop taking backups\" in docs/backups.md")
	}
	r.admission = admission{granted: true}
	return r.lead(ctx, t)
}

// awaitVacant is vacant, and waits for backup hosts that may still answer: with --local, they may be set up later.
func awaitVacant(ctx context.Context, t *runner.Target) error {
	if hosts := t.Group(runner.Backups); t.Check || len(hosts) == 0 || len(t.Unreached(hosts)) > 0 {
		return vacant(ctx, t)
	}
	var answer error
	end := time.Now().Add(t.Patience)
	err := t.Ensure(ctx, modules.Until{Name: "the archive is asked for backups", Every: 2 * time.Second,
		Deadline: t.Patience + 2*vacantDeadline, Met: func(ctx context.Context, _ modules.Reader) (string, error) {
			if answer = vacant(ctx, t); answer == nil || runner.IsRefused(answer) || time.Now().After(end) {
				return "", nil
			}
			return answer.Error(), nil
		}})
	return cmp.Or(err, answer)
}

// vacantDeadline is for several repositories that do not answer.
const vacantDeadline = 2 * time.Minute

func archives(v *runner.View) bool { return v.Host.Archive() != nil }

// vacant refuses an archive that is another cluster's. Other errors say why that is not known.
func vacant(ctx context.Context, t *runner.Target) error {
	_, err := t.Query(ctx, modules.Command{Argv: []string{t.Host.Archive().Vacant}, User: postgres.Superuser,
		Deadline: vacantDeadline})
	var exit *modules.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	said := strings.TrimSpace(exit.Stderr)
	if exit.Code == runner.ArchiveTaken {
		return runner.Refusing("the cluster is empty, and stays closed to applications").
			Because("%s", said)
	}
	return errors.New(said)
}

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
			return runner.Refusing("PostgreSQL is to archive its WAL, and %s is not on %s yet", program, t.Host.Name).
				Next("run site.yml without --tags, or with pgbackrest among them")
		}
	}
	return nil
}

// refuseLostArchive refuses an inventory that no longer has a repository: somebody may have forgotten to pass
// a file with -i. The run would discard new WAL, and remove the alerts about backups too.
func (own installed) refuseLostArchive(_ context.Context, t *runner.Target) error {
	if archives(t.View) || decidesOnArchive(postgresSection(t.View)) {
		return nil
	}
	if !slices.Contains(own.PostgreSQL.CreateReplica, fromBackup) {
		return nil
	}
	return runner.Refusing("PostgreSQL would stop archiving its WAL").
		Because("the inventory no longer has a repository for backups").
		Next("put the repository back, or add another one").
		Next("or, to go on without backups, write archive_command: %s in postgres.parameters, "+
			"and see \"Stop taking backups\" in docs/backups.md", postgres.NoArchive)
}

// decidesOnArchive reports whether postgres.parameters says what becomes of the WAL. An empty
// archive_command does not: PostgreSQL would keep all WAL until the disk is full.
func decidesOnArchive(pg *postgres.Role) bool {
	set, _ := pg.Settings()
	written := slices.ContainsFunc(member.SortedNames(pg.Parameters),
		func(name string) bool { return strings.EqualFold(name, "archive_command") })
	return written && set["archive_command"] != "" || set["archive_library"] != "" ||
		rest.Meaning(set["archive_mode"]) == "off"
}

// unarchived says that the leader cannot archive its WAL. The other members archive none.
func unarchived(ctx context.Context, o *runner.Observer, node rest.Node) ([]string, error) {
	if !node.TakesWrites() || !node.Up() {
		return nil, nil
	}
	const read = `SELECT coalesce((SELECT pg_catalog.json_build_object('segment', last_failed_wal,
  'at', extract(epoch FROM last_failed_time)::pg_catalog.int8)
  FROM pg_catalog.pg_stat_archiver
  WHERE last_failed_time OPERATOR(pg_catalog.>) coalesce(last_archived_time, '-infinity')), 'null'::pg_catalog.json);
`
	var failed *struct {
		Segment string
		At      int64
	}
	if err := member.Server(o.View).Query(ctx, o, "postgres", read, nil, &failed); err != nil {
		return nil, fmt.Errorf("whether PostgreSQL archives its WAL: %w", err)
	}
	if failed == nil {
		return nil, nil
	}
	return []string{fmt.Sprintf("PostgreSQL on %s could not archive its WAL at %s (%s): the backups lack everything "+
		"written since then, and the waiting WAL fills the disk. See the output of archive_command in PostgreSQL's log",
		o.Host.Name, time.Unix(failed.At, 0).UTC().Format("2006-01-02 15:04Z"), failed.Segment)}, nil
}

// diverted says that somebody has overridden how this server archives. The archiver may then
// report success for WAL that is in no repository.
func diverted(ctx context.Context, o *runner.Observer, node rest.Node) (faults []string, err error) {
	if !node.Up() {
		return nil, nil
	}
	const read = `SELECT coalesce(pg_catalog.json_agg(name), '[]') FROM pg_catalog.pg_settings
  WHERE name OPERATOR(pg_catalog.=) ANY ('{archive_command,archive_library}')
  AND sourcefile OPERATOR(pg_catalog.~~) '%/postgresql.auto.conf';
`
	var names []string
	if err := member.Server(o.View).Query(ctx, o, "postgres", read, nil, &names); err != nil {
		return nil, fmt.Errorf("how PostgreSQL archives its WAL: %w", err)
	}
	for _, name := range names {
		faults = append(faults, fmt.Sprintf("somebody has set %s by ALTER SYSTEM, so the backups may lack WAL: "+
			"reset it on %s and reload PostgreSQL, and then take a backup", name, o.Host.Name))
	}
	return faults, nil
}
