package pgbackrest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pgbackrest/restore"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// readyPause is between two tries to find the leader.
const readyPause = 2 * time.Second

// archive is the action archive. When the cluster has a leader, it makes the repositories for
// it, sees that WAL arrives, and has the first backup taken.
func (r *Role) archive(ctx context.Context, t *runner.Target) error {
	if fills, err := r.fillsNow(ctx, t); err != nil || !fills {
		return err
	}
	if known, err := askable(ctx, t); err != nil || !known {
		return err
	}
	var made bool
	for _, p := range r.filled(t.View) {
		if err := t.Ensure(ctx, r.stanza(t, p, &made), p.mark(r.place(p))); err != nil {
			return err
		}
	}
	if gone := t.Unreached(t.Group("postgres")); len(gone) > 0 && !made {
		t.Skip(ctx, arrival, "pgBackRest would ask all members, and "+strings.Join(gone, ", ")+" cannot be asked")
	} else if err := t.Ensure(ctx, arrives(t, made)); err != nil {
		return err
	}
	if err := r.needed(ctx, t); err != nil {
		return err
	}
	return t.Ensure(ctx, metrics(t.View))
}

// needed takes the backups that cannot wait for the schedule.
func (r *Role) needed(ctx context.Context, t *runner.Target) error {
	for _, p := range r.filled(t.View) {
		if err := r.first(ctx, t, p); err != nil {
			return err
		}
	}
	return r.coverTablespaces(ctx, t)
}

// askable reports whether pgBackRest can be asked. In check mode it may have to be installed first, and
// a restore has not yet brought the data with which the repository is compared.
func askable(ctx context.Context, t *runner.Target) (bool, error) {
	if !t.Check {
		return true, nil
	}
	if slices.ContainsFunc(restore.Variables(), func(v runner.Variable) bool { return t.Given[v.Name] != "" }) {
		t.Skip(ctx, "the repository", "not known before the data is restored")
		return false, nil
	}
	return t.Known(ctx, "the repository", func(ctx context.Context) error {
		_, err := repo.Read(ctx, t, repo.Of(t.View))
		return err
	})
}

// fillsNow reports whether this host takes the backups at the moment: without backup hosts, it
// must lead.
func (r *Role) fillsNow(ctx context.Context, t *runner.Target) (bool, error) {
	if !r.fills(t.View) || t.Host.In(group) {
		return r.fills(t.View), nil
	}
	var leader string
	known, err := t.Known(ctx, "who leads", func(ctx context.Context) error {
		c, err := rest.Of(t.Host).Cluster(ctx, t)
		leader = c.Leader()
		return err
	})
	if err != nil || !known || leader == t.Host.Name {
		return err == nil && known, err
	}
	t.Skip(ctx, "backups", leader+" leads and takes them")
	return false, nil
}

// stanza makes a repository for the cluster. It refuses one that has another cluster's
// backups under the same name.
func (r *Role) stanza(t *runner.Target, p repository, made *bool) modules.Module {
	return modules.Func{Name: p.String(), Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		has, err := repo.Read(ctx, reader, repo.Of(t.View))
		if err != nil {
			return nil, err
		}
		state := has.Of(p.number)
		if err := state.Err(); err != nil {
			return nil, fmt.Errorf("%s: %w", p, err)
		}
		if !state.Empty() {
			if has.Current(p.number) == "" {
				return nil, modules.Hint(fmt.Errorf("%s: %s", p, state.Status.Message),
					"see `pgbackrest info --stanza=%s` as postgres on %s", t.Cluster, t.Host.Name)
			}
			return nil, foreign(t.View, askMembers(ctx, reader, t.View), p, has.Current(p.number))
		}
		if err := p.refuseGone(ctx, reader, r.place(p), t.Host.Name); err != nil {
			return nil, err
		}
		return &modules.Change{Summary: "has nothing of this cluster yet", Deadline: t.Patience + 2*time.Minute, Apply: func(ctx context.Context, h modules.Host) error {
			*made = true
			return whenReady(ctx, h, t, 2*time.Minute, "stanza-create")
		}}, nil
	}}
}

// foreign refuses a repository that has the backups of another cluster under this name. Until
// that is settled, PostgreSQL keeps its WAL.
func foreign(v *runner.View, members rest.Snapshot, p repository, archived string) error {
	for _, n := range members.Nodes {
		if n.System != "" && archived != "" && n.System != archived {
			return runner.Refuse("%s has backups of another cluster under the name %s (its data is %s, and this cluster's is %s). If this cluster is to have the data of those backups, run `pgrun restore.yml -e latest=true`; "+
				"if nobody needs them, move the folders archive/%[2]s and backup/%[2]s of the repository away", p, v.Cluster, archived, n.System)
		}
	}
	return nil
}

func askMembers(ctx context.Context, r modules.Reader, v *runner.View) rest.Snapshot {
	return rest.TakeSnapshot(ctx, pki.FolderOf(v).Reader(r), v.Group("postgres"))
}

// whenReady runs a command of pgBackRest that needs the leader. It waits for one: with --local, this
// host may be ready before the others.
func whenReady(ctx context.Context, h modules.Host, t *runner.Target, deadline time.Duration, command string) error {
	for end := time.Now().Add(t.Patience); ; {
		_, err := h.Exec(ctx, repo.Of(t.View).Command(deadline, command))
		if err == nil || !repo.Unready(err) || time.Now().After(end) {
			return repo.Explain(err)
		}
		modules.Status(ctx, "no leader answers pgBackRest yet, or it is archiving; waits %s at most", t.Patience)
		if err := modules.Pause(ctx, readyPause); err != nil {
			return err
		}
	}
}

// first has the first backup of a repository taken. It does not wait for that of a big
// database, which goes on by itself.
func (r *Role) first(ctx context.Context, t *runner.Target, p repository) error {
	var has repo.Stanza
	known, err := t.Known(ctx, "backups in "+p.String(), func(ctx context.Context) (err error) {
		has, err = repo.Read(ctx, t, repo.Of(t.View))
		return err
	})
	if _, there := has.Last(p.number); err != nil || !known || there {
		return err
	}
	return r.take(ctx, t, "full", false)
}

// metrics tells Prometheus of the backups that there were before it came. Later ones do so
// themselves.
func metrics(v *runner.View) modules.Module {
	l := layoutOf(v)
	return modules.Run{Name: "metrics of the backups", Command: modules.Command{Argv: []string{l.tellPath(), "backup"}, Env: l.Env()}, Needed: func(ctx context.Context, r modules.Reader) (string, error) {
		monitored, err := modules.Lookup(ctx, r, pgmonitor.TextFilesOf(v))
		if err != nil || monitored == nil {
			return "", err
		}
		if known, err := modules.Lookup(ctx, r, pgmonitor.TextFilesOf(v)+"/pgrun_backup.prom"); err != nil || known != nil {
			return "", err
		}
		return "there are none yet", nil
	}}
}
