package pgbackrest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// readyPause is the delay between attempts to find the leader.
const readyPause = 2 * time.Second

// ensureArchive implements the archive action. Once the cluster has a leader, it creates the stanza in each repository,
// checks that WAL arrives, and takes the first backup.
func (r *Role) ensureArchive(ctx context.Context, t *runner.Target) error {
	if takesBackups, err := r.takesBackupsNow(ctx, t); err != nil || !takesBackups {
		return err
	}
	if known, err := canQueryRepo(ctx, t); err != nil || !known {
		return err
	}
	var created bool
	for _, p := range r.backupTargets(t.View) {
		if err := t.Ensure(ctx, r.stanzaStep(t, p, &created), p.markerFile(r.repoLocation(p))); err != nil {
			return err
		}
	}
	tested, err := r.testArchive(ctx, t, created)
	if err != nil {
		return err
	}
	if err := r.takeUrgentBackups(ctx, t); err != nil {
		return err
	}
	if tested != "" {
		if err := r.ensureRestorable(ctx, t, tested); err != nil {
			return err
		}
	}
	return t.Ensure(ctx, backupMetricsStep(t.View))
}

// testArchive checks that WAL arrives, if that is due. It returns the digest of the configuration if it has tested it.
func (r *Role) testArchive(ctx context.Context, t *runner.Target, created bool) (tested string, _ error) {
	if gone := t.Unreached(t.Group("postgres")); len(gone) > 0 && !created {
		t.Skip(ctx, archiveCheckName, "pgBackRest would query all members, but "+t.ExplainLeftOut(gone...))
		return "", nil
	}
	if err := t.Ensure(ctx, archiveCheckStep(t, created, &tested)); err != nil {
		return "", err
	}
	if tested == "" && r.mayLackWAL(ctx, t) {
		return retestArchive(ctx, t)
	}
	return tested, nil
}

// takeUrgentBackups takes the backups that cannot wait for the schedule: the first one in a repository, one after a
// standby cluster is promoted, and one after a tablespace is added.
func (r *Role) takeUrgentBackups(ctx context.Context, t *runner.Target) error {
	for _, p := range r.backupTargets(t.View) {
		if err := r.takeFirstBackup(ctx, t, p); err != nil {
			return err
		}
	}
	if err := r.backUpAfterPromotion(ctx, t); err != nil {
		return err
	}
	return r.coverTablespaces(ctx, t)
}

// canQueryRepo reports whether the repository can be queried. Outside check mode, it always returns true.
func canQueryRepo(ctx context.Context, t *runner.Target) (bool, error) {
	if !t.Check {
		return true, nil
	}
	// A simulated restore has no restored data to compare with the repository.
	if parseRequest(t.Given).IsRestore {
		t.Skip(ctx, "the repository", "not known before the data is restored")
		return false, nil
	}
	// pgBackRest may not be installed yet.
	return t.Known(ctx, "the repository", func(ctx context.Context) error {
		_, err := repo.Read(ctx, t, repo.Of(t.View))
		return err
	})
}

// takesBackupsNow reports whether this host currently takes the backups. Without backup hosts, only the leader does.
func (r *Role) takesBackupsNow(ctx context.Context, t *runner.Target) (bool, error) {
	if !r.takesBackups(t.View) {
		return false, nil
	}
	if standby, err := mayBeStandby(ctx, t); standby || t.Host.In(group) {
		return !standby && err == nil, err
	} else if err != nil {
		return false, err
	}
	if t.Host.Parked {
		return false, nil
	}
	var leader string
	known, err := t.Known(ctx, "the current leader", func(ctx context.Context) error {
		c, err := rest.Of(t.Host).Cluster(ctx, t)
		leader = c.Leader()
		return err
	})
	if err != nil || !known || leader == t.Host.Name {
		return err == nil && known, err
	}
	t.SkipQuietly(ctx, "backups", leader+" is the leader and takes them")
	return false, nil
}

// stanzaStep creates the cluster's stanza in a repository. It refuses a repository that holds another cluster's backups
// under the same name.
func (r *Role) stanzaStep(t *runner.Target, p repository, created *bool) modules.Module {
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
					"to see more, run `sudo -u postgres pgbackrest info --stanza=%s` on %s", t.Cluster, t.Host.Name)
			}
			members := backupstatus.Members(ctx, reader, t.View)
			if change := standbyStanzaUpgrade(t, has, p, members); change != nil {
				*created = true
				return change, nil
			}
			return nil, backupstatus.RefuseOtherCluster(t.View, members, p, has.Current(p.number))
		}
		if err := r.refuseVanished(ctx, reader, t.View, p); err != nil {
			return nil, err
		}
		return &modules.Change{
			Label:   modules.VerbCreate.Of("stanza " + t.Cluster + " in " + p.String()),
			Summary: "has no stanza for this cluster yet", Deadline: t.Patience + 2*time.Minute,
			Apply: func(ctx context.Context, h modules.Host) error {
				*created = true
				return runWhenReady(ctx, h, t, 2*time.Minute, "stanza-create")
			},
		}, nil
	}}
}

// newStanzaUpgrade returns the change that makes the repositories accept the leader's data.
func newStanzaUpgrade(t *runner.Target, summary, reason string) *modules.Change {
	return &modules.Change{
		Label:   modules.Verb("upgrade").Of("stanza " + t.Cluster).Because(reason),
		Summary: summary, Deadline: t.Patience + 2*time.Minute,
		Apply: func(ctx context.Context, h modules.Host) error {
			return runWhenReady(ctx, h, t, 2*time.Minute, "stanza-upgrade")
		},
	}
}

// runWhenReady runs a pgBackRest command that needs the leader, and retries until the cluster has a leader. With
// --local, each host sets itself up, so this host may be ready before the database hosts are.
//
// Bounded: it waits for a leader to respond, which the members' own steps have waited for.
func runWhenReady(
	ctx context.Context, h modules.Host, t *runner.Target, deadline time.Duration, command string, args ...string,
) error {
	for end := time.Now().Add(t.Patience); ; {
		_, err := h.Exec(ctx, repo.Of(t.View).Command(deadline, command, args...))
		if err == nil || !repo.Unready(err) || time.Now().After(end) {
			return repo.Explain(err)
		}
		modules.Status(ctx, "pgBackRest cannot reach a leader yet, or WAL is being archived; waiting up to %s", t.Patience)
		if err := modules.Pause(ctx, readyPause); err != nil {
			return err
		}
	}
}

// takeFirstBackup takes a repository's first backup. For a large database it does not wait, and the backup continues in
// the background.
func (r *Role) takeFirstBackup(ctx context.Context, t *runner.Target, p repository) error {
	var has repo.Stanza
	known, err := t.Known(ctx, "backups in "+p.String(), func(ctx context.Context) (err error) {
		has, err = repo.Read(ctx, t, repo.Of(t.View))
		return err
	})
	if err != nil || !known || has.BackedUp(p.number) {
		return err
	}
	return r.takeBackup(ctx, t, "full", false)
}

// backsUpToOneOfSeveral reports whether this host takes backups and the cluster has more than one repository.
func (r *Role) backsUpToOneOfSeveral(v *runner.View) bool {
	return r.takesBackups(v) && (v.Size(group) > 1 || len(r.allRepos(v)) > 1)
}

// checkArchivable implements the "archivable" action. It aborts the run on all hosts if a repository holds another
// cluster's backups, as happens after all database hosts are replaced. If the run continued, it could back up the empty
// cluster to a new repository, and a later restore would choose that backup.
func (r *Role) checkArchivable(ctx context.Context, t *runner.Target) error {
	if rest.Standby(ctx, t, t.View) {
		return nil
	}
	// Ignore the error: the archive action reports it without aborting the run on other hosts.
	has, _ := repo.Read(ctx, t, repo.Of(t.View))
	for _, p := range r.backupTargets(t.View) {
		var err error
		if system := has.Current(p.number); system != "" {
			err = backupstatus.RefuseOtherCluster(t.View, backupstatus.Members(ctx, t, t.View), p, system)
		} else if has.Of(p.number).Empty() {
			err = refusePartialRun(ctx, t, p)
		}
		if err != nil {
			return modules.Hint(err, platform.EndsForAll)
		}
	}
	return nil
}

// refusePartialRun refuses to create a repository if the run omits another backup host, because the cluster may first
// have to be restored from that host.
func refusePartialRun(ctx context.Context, t *runner.Target, p repository) error {
	others := t.Unreached(t.Group(group))
	// A run on the leader without tags is safe: the leader itself detects whether a restore is needed.
	if len(others) == 0 || !t.Tagged && reachesLeader(ctx, t.Observer) {
		return nil
	}
	return runner.Refusing("%s is new, but the cluster may have to be restored from %s first", p,
		strings.Join(others, ", ")).
		Because("to determine whether a restore is needed, pgrun must run the whole playbook on the leader").
		Next("run site.yml without --tags and --skip-tags, and include the database hosts")
}

// reachesLeader reports whether the leader is certain to be in this run.
func reachesLeader(ctx context.Context, o *runner.Observer) bool {
	missing := o.Unreached(o.Group("postgres"))
	if len(missing) == 0 {
		return true
	}
	leader, _ := backupstatus.Leader(backupstatus.Members(ctx, o, o.View))
	return leader != "" && !slices.Contains(missing, leader)
}

const (
	// pushDeadline is how long a segment may take to reach the repositories. It corresponds to the archive-timeout of
	// `pgbackrest check`.
	pushDeadline     = 90 * time.Second
	archiveCheckName = "WAL arrives in the repositories"
)

// archiveCheckStep makes the leader switch WAL segments and waits until all repositories have the completed segment.
// It is due for a new repository, and for a configuration that ensureRestorable has not recorded. It then sets tested
// to that configuration's digest.
//
// Gauge: the WAL that arrives, if the archiver has a backlog.
func archiveCheckStep(t *runner.Target, created bool, tested *string) modules.Module {
	digestPath := layoutOf(t.View).checkedDigestPath()
	return modules.Func{Name: archiveCheckName, Find: func(ctx context.Context, r modules.Reader) (*modules.Change,
		error) {
		now, err := configDigest(ctx, r, t.View)
		if err != nil {
			return nil, err
		}
		tried, err := modules.ReadText(ctx, r, digestPath)
		if err != nil || !created && tried == now {
			return nil, err
		}
		*tested = now
		apply := func(ctx context.Context, h modules.Host) error {
			if err := checkArchive(ctx, h, t, created); err != nil {
				return modules.Hint(err, "to see the error of the leader's archive_command, run `pgrun status`")
			}
			return nil
		}
		return &modules.Change{
			Label:   modules.VerbWait.Of("for WAL to arrive in the repositories"),
			Summary: "tested", Waits: true, Deadline: t.Patience + 2*pushDeadline, Apply: apply,
		}, nil
	}}
}

// checkArchive runs `pgbackrest check`. If the repository was just created, a check that times out is retried once: an
// archive-push from before the creation can block PostgreSQL's archiver for the whole first check.
func checkArchive(ctx context.Context, h modules.Host, t *runner.Target, created bool) error {
	check := func() error {
		return repo.AwaitSegment(ctx, h, repo.Of(t.View), runWhenReady(ctx, h, t, pushDeadline, "check"))
	}
	err := check()
	if created && repo.ArchiveTimeout(err) {
		return check()
	}
	return err
}

// configDigest returns a digest of the files that WAL archiving depends on.
func configDigest(ctx context.Context, r modules.Reader, v *runner.View) (string, error) {
	l, tls := layoutOf(v), pki.FolderOf(v).TLS(Name)
	sum := sha256.New()
	for _, path := range []string{l.Config(), l.s3CAPath(), tls.Authority, tls.Certificate} {
		text, err := modules.ReadText(ctx, r, path)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(sum, "%s %d\n%s", path, len(text), text)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}
