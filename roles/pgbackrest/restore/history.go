package restore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/postgres"
)

// GetWAL is the program that reads the archive for a restored server. It needs pgrun's binary on the host.
//
//nolint:gochecknoglobals // the public API has it as a variable
var GetWAL = "#!/bin/sh\n" + archive.Crash + " exec " + program.Line(archive.GetWAL(), `"$@"`) + "\n"

// getsWAL is the command by which the restored server reads the archive, after program.Install. Patroni replaces it.
// The copy of an earlier release names the script at mark("get-wal"), which stays until the restore is over.
func (j *job) getsWAL() string {
	return archive.Crash + " " + program.Line(archive.GetWAL(), `"`+j.Cluster+`"`, `"`+j.numbers()+`"`, "%f", `"%p"`)
}

// occupy gives a timeline that is skipped a history, and has that archived. It takes the real one where the archive has
// it: pgBackRest would overwrite that, and the WAL of the timeline would be of no use any more.
func (j *job) occupy(ctx context.Context, h modules.Host, name string) error {
	wal := j.walIn(ctx, h, j.server.Data) + "/"
	private := modules.Attributes{Owner: postgres.Superuser, Group: postgres.Superuser, Mode: 0o600}
	found, err := j.fetch(ctx, h, name, wal+name)
	if err == nil && !found {
		err = h.WriteFile(ctx, modules.Content{Path: wal + name, Data: []byte("1\t0/1\ta restore that was given up\n"), Attributes: private})
	}
	if err != nil {
		return err
	}
	return h.WriteFile(ctx, modules.Content{Path: wal + "archive_status/" + name + ".ready", Attributes: private})
}

// fetch copies a file of the archive, and reports whether there is one.
func (j *job) fetch(ctx context.Context, h modules.Host, name, to string) (bool, error) {
	if len(j.archives) == 0 {
		return false, nil
	}
	_, err := h.Exec(ctx, modules.Command{
		Argv: program.Argv(archive.GetWAL(), j.Cluster, j.numbers(), name, to),
		User: postgres.Superuser, Dir: j.server.Data, Deadline: 5 * time.Minute,
	})
	var exit *modules.ExitError
	if errors.As(err, &exit) && exit.Code == 1 {
		return false, nil
	}
	return err == nil, err
}

// announced waits until the archive has the histories of this server. A member that started before would take a timeline
// that was skipped for the newest, and never leave it. An archive that cannot be read misleads nobody.
func (j *job) announced() modules.Until {
	return j.awhile("the archive knows the new timeline", "the archive does not know the new timeline yet: if a member stays in the state starting, restart Patroni there",
		func(ctx context.Context, r modules.Reader) bool {
			waits, err := j.waiting(ctx, r)
			waits = slices.DeleteFunc(waits, func(name string) bool { return !strings.HasSuffix(name, ".history") })
			if len(waits) == 0 {
				return err == nil
			}
			has, err := repo.Read(ctx, r, repo.Of(j.View))
			if err != nil {
				return j.Given["without"] == "archive"
			}
			system, err := j.systemIn(ctx, r, j.server.Data)
			if err == nil {
				waits, err = has.Lacking(ctx, r, repo.Of(j.View), system, waits)
			}
			return err == nil && len(waits) == 0
		})
}

// runs waits until the server here is up.
func (j *job) runs() modules.Until {
	return j.awhile("PostgreSQL runs", "PostgreSQL does not run here yet: see `pgrun status`. If it stays so, `pgrun reinit.yml -e host="+j.Host.Name+"` copies the leader's data",
		func(ctx context.Context, r modules.Reader) bool {
			n, err := rest.Of(j.Host).Node(ctx, r)
			return err == nil && n.Up()
		})
}

// awhile waits for something, and then only warns: while the plan is there, no other run could mend it.
func (j *job) awhile(name, warning string, holds func(context.Context, modules.Reader) bool) modules.Until {
	var since time.Time
	return modules.Until{Name: name, Deadline: leadsWithin, Met: func(ctx context.Context, r modules.Reader) (string, error) {
		if since.IsZero() {
			since = time.Now()
		}
		switch {
		case holds(ctx, r):
		case time.Since(since) < regains:
			return "not yet", nil
		default:
			j.Warn("%s", warning)
		}
		return "", nil
	}}
}
