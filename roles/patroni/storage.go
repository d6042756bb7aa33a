package patroni

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	disksDropIn = "/etc/systemd/system/patroni.service.d/pgrun-disks.conf"
	// askPassfile holds the password while the leader is asked for its tablespaces.
	askPassfile = "/run/pgrun-tablespaces.pgpass"
)

// keepsWAL has initdb and pg_basebackup put the WAL in a folder of its own, if there is one.
func (f *file) keepsWAL(folder string) {
	if folder != "" {
		f.Bootstrap.InitDB = append(f.Bootstrap.InitDB, map[string]string{"waldir": folder})
		f.PostgreSQL.BaseBackup = append(f.PostgreSQL.BaseBackup, map[string]string{"waldir": folder})
	}
}

// ensureStorage makes the folders of the section's tablespaces. A member that does not run gets those
// of the leader's other tablespaces too: it may be new, or have stopped for want of one.
func (r *Role) ensureStorage(ctx context.Context, t *runner.Target) error {
	paths, declared := member.Paths(t.View), postgresSection(t.View).Locations()
	if err := postgres.RefuseLocations(ctx, t.Observer, paths.Data, declared); err != nil {
		return err
	}
	if err := postgres.EnsureLocations(ctx, t, declared); err != nil {
		return err
	}
	if paths.WAL != "" {
		declared = append(declared, paths.WAL)
	}
	if err := requireDisks(ctx, t, declared); err != nil {
		return err
	}
	if n, err := rest.Of(t.Host).Node(ctx, t); err == nil && n.Up() {
		return nil
	}
	// If the leader cannot be asked, neither can it be copied, and the wait for the copy says why.
	locations, err := r.leadersLocations(ctx, t, t.Patience/4)
	if err == nil {
		err = ensureLocations(ctx, t, locations)
	}
	if runner.IsRefused(err) { // a copy may work all the same, and the wait for it tells if not
		t.Warn("%v", err)
		return nil
	}
	return err
}

// requireDisks keeps Patroni from starting without the disks of these folders. That takes no restart,
// so it is not in Patroni's main drop-in.
func requireDisks(ctx context.Context, t *runner.Target, folders []string) error {
	file := modules.File{Path: disksDropIn, Absent: true}
	if len(folders) > 0 {
		text := "# Written by pgrun.\n[Unit]\nRequiresMountsFor=" + strings.Join(folders, " ") + "\n"
		file = modules.File{Path: disksDropIn, Content: text, Attributes: modules.Root(0o644)}
	} else if there, err := modules.Lookup(ctx, t, disksDropIn); err != nil || there == nil {
		return err
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := file.Check(ctx, r)
		if err != nil || change == nil {
			return nil, err
		}
		write := change.Apply
		change.Apply = func(ctx context.Context, h modules.Host) error {
			if err := write(ctx, h); err != nil {
				return err
			}
			return h.Job(ctx, "", "daemon-reload")
		}
		return change, nil
	}
	return t.Ensure(ctx, modules.Directory{Path: path.Dir(disksDropIn), Attributes: modules.Root(0o755)},
		modules.Func{Name: file.String(), Find: find})
}

// ensureLocations makes the folders of the leader's tablespaces, or refuses if one cannot be here.
func ensureLocations(ctx context.Context, t *runner.Target, locations []string) (err error) {
	var wanted []string
	for _, folder := range locations {
		if why := modules.SystemFolder(folder); why == "" {
			wanted = append(wanted, folder)
		} else if stat, err := modules.Lookup(ctx, t, folder); err != nil {
			return err
		} else if stat == nil || stat.Owner != postgres.Superuser {
			return runner.Refuse("the leader has a tablespace whose folder pgrun does not make on %s: %s", t.Host.Name, why)
		}
	}
	if wanted, err = notPrepared(ctx, t, wanted); err != nil {
		return err
	}
	if err := postgres.RefuseLocations(ctx, t.Observer, member.Server(t.View).Data, wanted); err != nil {
		return fmt.Errorf("the leader has a tablespace that this host could not copy: %w", err)
	}
	return postgres.EnsureLocations(ctx, t, wanted)
}

// notPrepared leaves out the empty folders of postgres: a copy works in those, whatever they are.
func notPrepared(ctx context.Context, r modules.Reader, folders []string) (left []string, err error) {
	for _, folder := range folders {
		if names, err := r.ReadDir(ctx, folder); err == nil && len(names) == 0 {
			stat, err := r.Lstat(ctx, folder)
			if err != nil {
				return nil, err
			}
			if stat.Owner == postgres.Superuser || stat.Target != "" {
				continue
			}
		}
		left = append(left, folder)
	}
	return left, nil
}

// notAdmitted matches what a leader says that the same run is about to give this host's address, or a
// new password.
var notAdmitted = regexp.MustCompile(`pg_hba\.conf|password authentication`)

// leadersLocations asks another member that leads for the folders of its tablespaces.
func (r *Role) leadersLocations(ctx context.Context, t *runner.Target, patience time.Duration) ([]string, error) {
	self := func(p runner.Peer) bool { return p.Name == t.Host.Name }
	others := slices.DeleteFunc(slices.Clone(t.Group("postgres")), self)
	nodes := rest.TakeSnapshot(ctx, t, others).Nodes
	i := slices.IndexFunc(others, func(p runner.Peer) bool { return nodes[p.Name].HoldsLock() && nodes[p.Name].Up() })
	if i < 0 {
		return nil, nil
	}
	if len(t.Unreached(others[i:i+1])) > 0 {
		patience = 0
	}
	var locations []string
	var unasked error
	ask := func(ctx context.Context, h modules.Host) error {
		for end := time.Now().Add(patience); ; {
			locations, unasked = r.askLocations(ctx, h, t.Observer, others[i])
			var exit *modules.ExitError
			if !errors.As(unasked, &exit) || !notAdmitted.MatchString(exit.Stderr) || time.Now().After(end) {
				return ctx.Err()
			}
			if err := modules.Pause(ctx, time.Second); err != nil {
				return err
			}
		}
	}
	err := t.Ensure(ctx, modules.Always("tablespaces of the leader", modules.Change{
		Waits: true, Summary: others[i].Name + " is asked", Deadline: patience + time.Minute, Apply: ask,
	}))
	if unasked != nil {
		t.Skip(ctx, "folders of the leader's tablespaces", unasked.Error())
	}
	return locations, err
}

// askLocations logs in as the role of pg_rewind, which members may use with each other.
func (r *Role) askLocations(ctx context.Context, h modules.Host, o *runner.Observer, leader runner.Peer,
) ([]string, error) {
	door, ok := leader.Door(runner.DoorServer)
	if !ok {
		return nil, fmt.Errorf("%s publishes nothing about its PostgreSQL", leader.Name)
	}
	password := strings.NewReplacer(`\`, `\\`, ":", `\:`).Replace(r.RewindPassword.Reveal())
	if err := h.WriteFile(ctx, modules.Content{
		Path: askPassfile, Data: []byte("*:*:postgres:" + postgres.RewindUser + ":" + password + "\n"),
		Attributes: modules.Attributes{Owner: postgres.Superuser, Group: postgres.Superuser, Mode: 0o600},
	}); err != nil {
		return nil, err
	}
	defer func() { _ = h.Remove(context.WithoutCancel(ctx), askPassfile) }()
	script := modules.Script{
		Bin: member.Server(o.View).Bin + "/psql",
		Remote: fmt.Sprintf("host=%s port=%d user=%s passfile=%s connect_timeout=5 application_name=pgrun",
			door.Address, door.Port, postgres.RewindUser, askPassfile),
		Text: "SELECT pg_catalog.pg_tablespace_location(oid) FROM pg_catalog.pg_tablespace ORDER BY 1;",
	}
	if own, err := conf.Read(ctx, h); certified(o.View) && (err != nil || own.Verifies()) {
		script.Remote += " sslmode=" + conf.Verify + " sslrootcert=" + pki.AuthorityPath
	}
	result, err := h.Exec(ctx, script.Command())
	if err != nil {
		return nil, err
	}
	// PostgreSQL's own tablespaces have no folder, and those inside the data a relative one.
	return slices.DeleteFunc(strings.Split(string(result.Stdout), "\n"), func(folder string) bool {
		return !path.IsAbs(folder) || path.Clean(folder) != folder
	}), nil
}
