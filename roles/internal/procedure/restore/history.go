package restore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/program"
)

// restoreCommand returns the restore_command that the restored server uses until Patroni sets its own. The pgrun binary
// must be installed on the host.
func (j *job) restoreCommand() string {
	// Data restored by an earlier pgrun release calls the script at markerPath("get-wal") instead, so that script is kept
	// until the restore is over.
	c := j.repoClient()
	line := program.Line(archive.GetWAL(), `"`+c.Stanza+`"`, `"`+j.repoList()+`"`, "%f", `"%p"`)
	return strings.Join(append(c.Env(), archive.Crash, line), " ")
}

// reserveTimeline writes a history file for a skipped timeline and queues it for archiving. If the archive already has
// a history file for that timeline, it is reused, because overwriting it would make the timeline's WAL unusable.
func (j *job) reserveTimeline(ctx context.Context, h modules.Host, name string) error {
	wal := j.walDirOf(ctx, h, j.server.Data) + "/"
	private := modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o600}
	found, err := j.fetchFromArchive(ctx, h, name, wal+name)
	if err == nil && !found {
		err = h.WriteFile(ctx, modules.Content{Path: wal + name, Data: []byte("1\t0/1\ta restore that was given up\n"),
			Attributes: private})
	}
	if err != nil {
		return err
	}
	return h.WriteFile(ctx, modules.Content{Path: wal + "archive_status/" + name + ".ready", Attributes: private})
}

// fetchFromArchive copies a file from the archive and reports whether it exists.
func (j *job) fetchFromArchive(ctx context.Context, h modules.Host, name, to string) (bool, error) {
	if len(j.archives) == 0 {
		return false, nil
	}
	_, err := h.Exec(ctx, modules.Command{
		Argv: program.Argv(archive.GetWAL(), j.Cluster, j.repoList(), name, to),
		User: pgusers.Superuser, Dir: j.server.Data, Deadline: 5 * time.Minute,
	})
	var exit *modules.ExitError
	if errors.As(err, &exit) && exit.Code == 1 {
		return false, nil
	}
	return err == nil, err
}

// waitHistoryArchived waits until the archive has this server's timeline history files.
func (j *job) waitHistoryArchived() modules.Until {
	// A member that started sooner would treat a skipped timeline as the newest and stay on it forever. An unreadable
	// archive cannot mislead a member, so -e without=archive skips the wait in that case.
	return j.waitOrWarn("the archive has the new timeline", advice.Say("the archive does not have the new timeline "+
		"yet. If a "+
		"member stays in the state \"starting\", restart Patroni there"),
		func(ctx context.Context, r modules.Reader) bool {
			pending, err := j.pendingSegments(ctx, r)
			pending = slices.DeleteFunc(pending, func(name string) bool { return !strings.HasSuffix(name, ".history") })
			if len(pending) == 0 {
				return err == nil
			}
			has, err := repo.Read(ctx, r, repo.Of(j.View))
			if err != nil {
				return withoutArchive().IsGiven(j.Observer)
			}
			system, err := j.systemIn(ctx, r, j.server.Data)
			if err == nil {
				pending, err = has.Lacking(ctx, r, repo.Of(j.View), system, pending)
			}
			return err == nil && len(pending) == 0
		})
}

// waitServerUp waits until the local server is up.
func (j *job) waitServerUp() modules.Until {
	return j.waitOrWarn("PostgreSQL is running", advice.Format("PostgreSQL is not running here yet. To see why, run "+
		"`pgrun status`; to reinitialize it from the leader if it does not start, run `pgrun reinit.yml -e host=%s`",
		j.Host.Name),
		func(ctx context.Context, r modules.Reader) bool {
			n, err := rest.Of(j.Host).Node(ctx, r)
			return err == nil && n.Up()
		})
}

// waitOrWarn waits for a condition and only warns on timeout. An error would leave the restore plan in etcd, where it
// would block the runs that could fix the problem.
//
// Bounded: the work goes on after the warning.
func (j *job) waitOrWarn(name string, warning advice.Text, holds func(context.Context,
	modules.Reader) bool) modules.Until {
	var since time.Time
	return modules.Until{Name: name, Deadline: patronikit.Timeout, Met: func(ctx context.Context,
		r modules.Reader) (string, error) {
		if since.IsZero() {
			since = time.Now()
		}
		switch {
		case holds(ctx, r):
		case time.Since(since) < promotionTimeout:
			return "not yet", nil
		default:
			j.Warn("%s", warning)
		}
		return "", nil
	}}
}
