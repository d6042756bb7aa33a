package patroni

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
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
		t.Skip(ctx, "roles and databases of applications", "the archive may have the data of this cluster; site.yml asks it again when all hosts are set up")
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
		return runner.Refuse("the cluster is empty, and stays closed to applications until it is known whether there are backups of its data: %w. "+
			"Correct that, and run site.yml on all hosts. To begin without that repository, take it out of the inventory; "+
			"if it is the only one, see \"Stop taking backups\" in docs/backups.md", err)
	}
	r.admission = admission{granted: true}
	return r.lead(ctx, t, postgresSection(t.View))
}

// awaitVacant is vacant, and waits for backup hosts that may still answer: with --local, they may be set up later.
func awaitVacant(ctx context.Context, t *runner.Target) error {
	if hosts := t.Group(runner.Backups); t.Check || len(hosts) == 0 || len(t.Unreached(hosts)) > 0 {
		return vacant(ctx, t)
	}
	var answer error
	end := time.Now().Add(t.Patience)
	err := t.Ensure(ctx, modules.Until{Name: "the archive is asked for backups", Every: 2 * time.Second, Deadline: t.Patience + 2*vacantDeadline, Met: func(ctx context.Context, _ modules.Reader) (string, error) {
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
	_, err := t.Query(ctx, modules.Command{Argv: []string{t.Host.Archive().Vacant}, User: postgres.Superuser, Deadline: vacantDeadline})
	var exit *modules.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	said := strings.TrimSpace(exit.Stderr)
	if exit.Code == runner.ArchiveTaken {
		return runner.Refuse("the cluster is empty, and stays closed to applications: %s", said)
	}
	return errors.New(said)
}
