package pgbackrest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgbackrest/internal/status"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pgbackrest/restore"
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
	if err := r.sincePromotion(ctx, t); err != nil {
		return err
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
	if !r.fills(t.View) {
		return false, nil
	}
	if standby, err := standsBy(ctx, t); standby || t.Host.In(group) {
		return !standby && err == nil, err
	} else if err != nil {
		return false, err
	}
	if t.Host.Parked {
		return false, nil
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
			members := status.Members(ctx, reader, t.View)
			if change := upgradedElsewhere(t, has, p, members); change != nil {
				*made = true
				return change, nil
			}
			return nil, status.RefuseOtherCluster(t.View, members, p, has.Current(p.number))
		}
		if err := r.refuseGone(ctx, reader, p, t.Host.Name); err != nil {
			return nil, err
		}
		return &modules.Change{Summary: "has nothing of this cluster yet", Deadline: t.Patience + 2*time.Minute, Apply: func(ctx context.Context, h modules.Host) error {
			*made = true
			return whenReady(ctx, h, t, 2*time.Minute, "stanza-create")
		}}, nil
	}}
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
	if err != nil || !known || has.BackedUp(p.number) {
		return err
	}
	return r.take(ctx, t, "full", false)
}

// fillsOneOfSeveral reports whether this host fills a repository, and the cluster has more than one.
func (r *Role) fillsOneOfSeveral(v *runner.View) bool {
	return r.fills(v) && (v.Size(group) > 1 || len(r.repositories(v)) > 1)
}

// archivable is the action archivable. It ends the run if a repository has another cluster's backups.
// After the database hosts are replaced, a new repository would otherwise get a backup of the empty
// cluster, and a restore would prefer that backup.
func (r *Role) archivable(ctx context.Context, t *runner.Target) error {
	if rest.Standby(ctx, t, t.View) {
		return nil
	}
	// The error is left to the action archive, which reports it without ending the run for other hosts.
	has, _ := repo.Read(ctx, t, repo.Of(t.View))
	for _, p := range r.filled(t.View) {
		var err error
		if system := has.Current(p.number); system != "" {
			err = status.RefuseOtherCluster(t.View, status.Members(ctx, t, t.View), p, system)
		} else if has.Of(p.number).Empty() {
			err = refuseUnasked(ctx, t, p)
		}
		if err != nil {
			return modules.Hint(err, runner.EndsForAll)
		}
	}
	return nil
}

// refuseUnasked refuses a new repository if another backup host is missing from the run, unless the
// leader has had its part. Either of them would end the run if the cluster had to be restored first.
func refuseUnasked(ctx context.Context, t *runner.Target, p repository) error {
	others := t.Unreached(t.Group(group))
	if len(others) == 0 || !t.Tagged && reachesLeader(ctx, t.Observer) {
		return nil
	}
	return runner.Refusing("%s is new, and the cluster may have to be restored from %s first", p,
		strings.Join(others, ", ")).
		Because("only a complete run on the leader can tell").
		Next("run site.yml without --tags and --skip-tags, and include the database hosts")
}

// reachesLeader reports whether the leader is certain to be in this run.
func reachesLeader(ctx context.Context, o *runner.Observer) bool {
	missing := o.Unreached(o.Group("postgres"))
	if len(missing) == 0 {
		return true
	}
	leader, _ := status.Leader(status.Members(ctx, o, o.View))
	return leader != "" && !slices.Contains(missing, leader)
}

const (
	// pushDeadline is how long a segment may take to reach the repositories, as pgBackRest's
	// own check waits (archive-timeout).
	pushDeadline = 90 * time.Second
	arrival      = "WAL arrives in the repositories"
)

// arrives has the leader finish a segment of WAL, and waits until it is in all repositories. Once
// that has succeeded, it is done again when a repository is new or the configuration has changed.
func arrives(t *runner.Target, made bool) modules.Module {
	triedPath := layoutOf(t.View).triedPath()
	return modules.Func{Name: arrival, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		now, err := configured(ctx, r, t.View)
		if err != nil {
			return nil, err
		}
		tried, err := r.ReadFile(ctx, triedPath, modules.MaxFile)
		if err != nil && !errors.Is(err, fs.ErrNotExist) || !made && string(tried) == now {
			return nil, err
		}
		apply := func(ctx context.Context, h modules.Host) error {
			if err := checkArchive(ctx, h, t, made); err != nil {
				return modules.Hint(err, "see PostgreSQL's log on the leader, which has pgBackRest's error messages. "+
					"If a lot of WAL was waiting to be archived, run this again once it has been archived")
			}
			return h.WriteFile(ctx, modules.Content{Path: triedPath, Data: []byte(now), Attributes: modules.Root(0o600)})
		}
		return &modules.Change{Summary: "tried out", Waits: true, Deadline: t.Patience + 2*pushDeadline, Apply: apply}, nil
	}}
}

// checkArchive runs pgBackRest's check. A new repository gets a second one after a timeout: a push from before
// it existed can occupy PostgreSQL's archiver for as long as the check waits.
func checkArchive(ctx context.Context, h modules.Host, t *runner.Target, made bool) error {
	err := whenReady(ctx, h, t, pushDeadline, "check")
	if made && repo.ArchiveTimeout(err) {
		return whenReady(ctx, h, t, pushDeadline, "check")
	}
	return err
}

// configured returns a digest of the files on which the archive depends.
func configured(ctx context.Context, r modules.Reader, v *runner.View) (string, error) {
	l, tls := layoutOf(v), pki.FolderOf(v).TLS(Name)
	sum := sha256.New()
	for _, path := range []string{l.Config(), l.s3Authority(), tls.Authority, tls.Certificate} {
		text, err := r.ReadFile(ctx, path, modules.MaxFile)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		fmt.Fprintf(sum, "%s %d\n%s", path, len(text), text)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}
