package patroni

import (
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
	switch err := vacant(ctx, t); {
	case err == nil:
	case runner.IsRefused(err):
		return err
	case runner.IsRefused(r.admission.withheld):
		return r.admission.withheld
	default:
		t.Warn("applications are let into this empty cluster, though it is not known whether there are backups of its data: %v. If these hosts replace lost ones, keep applications away until restore.yml has run", err)
	}
	r.admission = admission{granted: true}
	return r.lead(ctx, t, postgresSection(t.View))
}

func archives(v *runner.View) bool { return v.Host.Archive() != nil }

// vacant refuses an archive that is another cluster's. Other errors say why that is not known.
func vacant(ctx context.Context, t *runner.Target) error {
	_, err := t.Query(ctx, modules.Command{Argv: []string{t.Host.Archive().Vacant}, User: postgres.Superuser, Deadline: 2 * time.Minute})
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
