package patroni

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	disksDropIn = "/etc/systemd/system/patroni.service.d/pgrun-disks.conf"
	// askPassfile holds the password while the leader is queried for its tablespaces.
	askPassfile = "/run/pgrun-tablespaces.pgpass"
)

// setWALDir makes initdb and pg_basebackup put the WAL in a separate directory, if one is configured.
func (f *configFile) setWALDir(dir string) {
	if dir != "" {
		f.Bootstrap.InitDB = append(f.Bootstrap.InitDB, map[string]string{"waldir": dir})
		f.PostgreSQL.BaseBackup = append(f.PostgreSQL.BaseBackup, map[string]string{"waldir": dir})
	}
}

// ensureStorage creates the tablespace directories that this member needs.
func (r *Role) ensureStorage(ctx context.Context, t *runner.Target) error {
	paths, declared := member.Paths(t.View), postgresSection(t.View).Locations()
	if err := storage.RefuseLocations(ctx, t.Observer, paths.Data, declared); err != nil {
		return err
	}
	if err := storage.EnsureLocations(ctx, t, declared); err != nil {
		return err
	}
	if paths.WAL != "" {
		declared = append(declared, paths.WAL)
	}
	if err := requireDisks(ctx, t, declared); err != nil {
		return err
	}
	// A member that is not running also needs the directories of tablespaces that only the leader knows. A new member
	// clones into them, and a stopped member may have failed because one was missing.
	if n, err := rest.Of(t.Host).Node(ctx, t); err == nil && n.Up() {
		return nil
	}
	// If the leader is unreachable, it cannot be cloned either, and the wait for the clone reports why.
	locations, err := r.leaderLocations(ctx, t, t.Patience/4)
	if err == nil {
		err = ensureLocations(ctx, t, locations)
	}
	if runner.IsRefused(err) { // the clone may still work; if not, the wait for it reports the failure
		t.Warn("%v", err)
		return nil
	}
	return err
}

// requireDisks keeps Patroni from starting unless these directories are mounted. It uses a separate drop-in, because
// any change to the main drop-in triggers a restart, and a change to the list of mounts needs no restart.
func requireDisks(ctx context.Context, t *runner.Target, dirs []string) error {
	file := modules.File{Path: disksDropIn, Absent: true}
	if len(dirs) > 0 {
		text := "# Written by pgrun.\n[Unit]\nRequiresMountsFor=" + strings.Join(dirs, " ") + "\n"
		file = modules.File{Path: disksDropIn, Content: text, Attributes: modules.Root(0o644)}
	} else if there, err := modules.Lookup(ctx, t, disksDropIn); err != nil || there == nil {
		return err
	}
	return t.Ensure(ctx, modules.Directory{Path: path.Dir(disksDropIn), Attributes: modules.Root(0o755)},
		conf.WithDaemonReload(file))
}

// ensureLocations creates the directories of the leader's tablespaces, or refuses if one of the paths is not allowed on
// this host.
func ensureLocations(ctx context.Context, t *runner.Target, locations []string) (err error) {
	var wanted []string
	for _, dir := range locations {
		if why := datadir.SystemFolder(dir); why == "" {
			wanted = append(wanted, dir)
		} else if stat, err := modules.Lookup(ctx, t, dir); err != nil {
			return err
		} else if stat == nil || stat.Owner != pgusers.Superuser {
			return runner.Refusing("pgrun will not create the directory for one of the leader's tablespaces on %s",
				t.Host.Name).Because("%s", why)
		}
	}
	if wanted, err = unpreparedDirs(ctx, t, wanted); err != nil {
		return err
	}
	if err := storage.RefuseLocations(ctx, t.Observer, member.Server(t.View).Data, wanted); err != nil {
		return fmt.Errorf("the leader has a tablespace that this host could not copy: %w", err)
	}
	return storage.EnsureLocations(ctx, t, wanted)
}

// unpreparedDirs returns the directories that still need preparing. An empty directory owned by postgres is left out,
// because a clone can use it regardless of its path.
func unpreparedDirs(ctx context.Context, r modules.Reader, dirs []string) (left []string, err error) {
	for _, dir := range dirs {
		if names, err := r.ReadDir(ctx, dir); err == nil && len(names) == 0 {
			stat, err := r.Lstat(ctx, dir)
			if err != nil {
				return nil, err
			}
			if stat.Owner == pgusers.Superuser || stat.Target != "" {
				continue
			}
		}
		left = append(left, dir)
	}
	return left, nil
}

// isNotAdmitted recognizes the errors from a leader that this run has not yet updated with this host's address or a new
// password.
func isNotAdmitted(text string) bool { return hostlog.IsLoginRejected(text, pgusers.RewindUser) }

func (r *Role) leaderLocationsNow(ctx context.Context, t *runner.Target) ([]string, error) {
	return r.leaderLocations(ctx, t, 0)
}

// leaderLocations queries the leader, if it is another member, for its tablespace directories.
//
// Bounded: it waits for the leader to reload pg_hba.conf.
func (r *Role) leaderLocations(ctx context.Context, t *runner.Target, timeout time.Duration) ([]string, error) {
	self := func(p runner.Peer) bool { return p.Name == t.Host.Name }
	others := slices.DeleteFunc(slices.Clone(t.Group("postgres")), self)
	nodes := rest.TakeSnapshot(ctx, t, others).Nodes
	i := slices.IndexFunc(others, func(p runner.Peer) bool { return nodes[p.Name].HoldsLock() && nodes[p.Name].Up() })
	if i < 0 {
		return nil, nil
	}
	if len(t.Unreached(others[i:i+1])) > 0 {
		timeout = 0
	}
	var locations []string
	var queryErr error
	ask := func(ctx context.Context, h modules.Host) error {
		return poll.Retry(ctx, modules.Pause, time.Second, timeout, func() (bool, error) {
			locations, queryErr = r.queryLocations(ctx, h, t.Observer, others[i])
			var exit *modules.ExitError
			return errors.As(queryErr, &exit) && isNotAdmitted(exit.Stderr), ctx.Err()
		})
	}
	err := t.Ensure(ctx, modules.Always("tablespaces of the leader", modules.Change{
		Waits: true, Summary: others[i].Name + " is queried", Deadline: timeout + time.Minute, Apply: ask,
		Label: modules.VerbWait.Of("for " + others[i].Name + " to list its tablespaces"),
	}))
	if queryErr != nil {
		t.Skip(ctx, "directories of the leader's tablespaces", queryErr.Error())
	}
	return locations, err
}

// queryLocations queries the leader for its tablespace directories. It logs in as the pg_rewind role, which pg_hba.conf
// allows between members.
func (r *Role) queryLocations(ctx context.Context, h modules.Host, o *runner.Observer, leader runner.Peer,
) ([]string, error) {
	endpoint, ok := leader.Door(runner.DoorServer)
	if !ok {
		return nil, fmt.Errorf("the PostgreSQL address of host %s is unknown", leader.Name)
	}
	password := escape.Passfile(r.RewindPassword.Reveal())
	if err := h.WriteFile(ctx, modules.Content{
		Path: askPassfile, Data: []byte("*:*:postgres:" + pgusers.RewindUser + ":" + password + "\n"),
		Attributes: modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o600},
	}); err != nil {
		return nil, err
	}
	defer func() { _ = h.Remove(context.WithoutCancel(ctx), askPassfile) }()
	script := modules.Script{
		Bin: member.Server(o.View).Bin + "/psql",
		Remote: fmt.Sprintf("host=%s port=%d user=%s passfile=%s connect_timeout=5 application_name=pgrun",
			endpoint.Address, endpoint.Port, pgusers.RewindUser, askPassfile),
		Text: "SELECT pg_catalog.pg_tablespace_location(oid) FROM pg_catalog.pg_tablespace ORDER BY 1;",
	}
	if own, err := conf.Read(ctx, h); allHaveCerts(o.View) && (err != nil || own.Verifies()) {
		script.Remote += " sslmode=" + conf.Verify + " sslrootcert=" + pki.AuthorityPath
	}
	result, err := h.Exec(ctx, script.Command())
	if err != nil {
		return nil, err
	}
	// PostgreSQL's built-in tablespaces have no location, and in-place tablespaces have a relative one.
	return slices.DeleteFunc(strings.Split(string(result.Stdout), "\n"), func(dir string) bool {
		return !path.IsAbs(dir) || path.Clean(dir) != dir
	}), nil
}
