package pgbackrest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/pgbackrest/internal/status"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pgbackrest/restore"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	// copyDeadline is for the copy of a big database, and for days of WAL.
	copyDeadline = 48 * time.Hour
	// deleteDeadline is for its files.
	deleteDeadline = time.Hour
)

func (r *Role) copyFolder() string { return r.Folder + "/copy" }

func (r *Role) copyOn(v *runner.View) status.Copy {
	unit := layoutOf(v).copyUnit()
	return status.Copy{Folder: r.copyFolder(), Unit: unit, UnitFile: units + unit}
}

// copyService does not start at a boot. systemd forgets it when it has failed: nobody depends on it.
func (r *Role) copyService(v *runner.View, c restore.Copy) string {
	options := `"` + strings.Join(c.Options, `" "`) + `"`
	return `# Written by pgrun.
[Unit]
Description=Copy of ` + v.Cluster + `: ` + c.Moment + `
CollectMode=inactive-or-failed
[Service]
Type=forking
PIDFile=` + r.copyFolder() + `/data/postmaster.pid
ExecStart=` + layoutOf(v).program(backup.Try()) + ` ` + r.copyFolder() + ` ` + options + `
KillMode=mixed
KillSignal=SIGQUIT
TimeoutStartSec=infinity
` + r.confined(layoutOf(v))
}

// copy is the action copy: it brings the cluster as it was at a moment to a folder of its own, and
// lets PostgreSQL run there. Who is on this host reaches it by its socket.
func (r *Role) copy(ctx context.Context, t *runner.Target) error {
	if t.Given["end"] != "" {
		return r.endCopy(ctx, t)
	}
	if !firstReached(t.Observer) {
		return nil
	}
	c, err := r.chooseCopy(ctx, t.Observer)
	if err != nil {
		return err
	}
	if members := t.Group("postgres"); len(t.Unreached(members)) == len(members) {
		t.Warn("no database host could be asked: what was written last may not be in the archive, and if the cluster was restored since the moment that you want, the copy may be of another one (-e timeline)")
	}
	if c.Damage != "" {
		t.Warn("%s", c.Damage)
	}
	queue, err := r.queue(ctx, t.Observer)
	if err != nil {
		return err
	}
	steps := append(r.programs(t.View, queue), // those of an earlier pgrun make no copies
		modules.File{Path: units + layoutOf(t.View).copyUnit(), Content: r.copyService(t.View, c), Attributes: modules.Root(0o644)},
		begins(layoutOf(t.View).copyUnit(), c))
	if err := t.Ensure(ctx, steps...); err != nil || t.Check {
		return err
	}
	return r.tellCopy(ctx, t, c)
}

// chooseCopy refuses a second copy, and one that has no room.
func (r *Role) chooseCopy(ctx context.Context, o *runner.Observer) (restore.Copy, error) {
	there, err := r.copyOn(o.View).Find(ctx, o)
	if err != nil {
		return restore.Copy{}, err
	}
	if there != nil {
		return restore.Copy{}, runner.Refusing("%s", there).Next(status.EndsCopy)
	}
	c, err := restore.CopyOf(ctx, o)
	if err != nil {
		return c, err
	}
	return c, c.RefuseFull(ctx, o, r.Folder)
}

// begins restores the copy and has it replay WAL, until it takes writes.
func begins(copyUnit string, c restore.Copy) modules.Module {
	return modules.Always("copy of the cluster", modules.Change{Summary: c.Moment + ", from " + repo.Size(c.From.Info.Size) + " of " + c.From.Label, Deadline: copyDeadline, Apply: func(ctx context.Context, h modules.Host) error {
		if err := h.Job(ctx, "", "daemon-reload"); err != nil {
			return err
		}
		err := h.Job(ctx, copyUnit, "start")
		if restore.Unreached(err) {
			return modules.Hint(fmt.Errorf("the archive ended before %s", c.Moment), "%s", c.Unreached)
		}
		return err
	}})
}

// firstReached reports whether this is the first backup host that the run reaches: one copy is enough.
func firstReached(o *runner.Observer) bool {
	for _, p := range o.Group(group) {
		if len(o.Unreached([]runner.Peer{p})) == 0 {
			return p.Name == o.Host.Name
		}
	}
	return false
}

// needsHost reports a cluster that has no place for a copy.
func needsHost(v *runner.View) {
	if len(v.Group(group)) == 0 {
		v.Problem("", "a copy is made on a host of the group backup, and %s has none: add one, or use `pgbackrest restore` by hand on another host", v.Cluster)
	}
}

const readCopy = `SELECT pg_catalog.json_build_object('newest', pg_catalog.pg_last_xact_replay_timestamp(),
  'invalid', ARRAY(SELECT datname FROM pg_catalog.pg_database WHERE datconnlimit OPERATOR(pg_catalog.=) '-2'));
`

// tellCopy says what to type.
func (r *Role) tellCopy(ctx context.Context, t *runner.Target, c restore.Copy) error {
	major := cmp.Or(c.Major, runner.Section[*cluster.Role](t.View).PostgresVersion)
	server := postgres.Server{Bin: (&postgres.Role{}).Paths(major, "").Bin, Data: r.copyFolder() + "/data", Socket: r.copyFolder(), Port: 5432, Major: major, Account: layoutOf(t.View).User()}
	var state struct {
		Newest  *time.Time
		Invalid []string
	}
	if err := server.Query(ctx, t, "postgres", readCopy, nil, &state); err != nil {
		return err
	}
	if len(state.Invalid) > 0 {
		t.Warn("these databases are invalid in the copy, since DROP DATABASE had begun at that moment: %s. To read them, "+
			"end the copy, and make one of a moment before that command", strings.Join(state.Invalid, ", "))
	}
	last := "none since the backup " + c.From.Label
	if state.Newest != nil {
		last = state.Newest.UTC().Format(time.RFC3339Nano)
	}
	t.Report(fmt.Sprintf("a copy of the cluster runs beside it: %s; last transaction: %s", c.Moment, last), 0)
	for _, line := range r.bringsBack(t, major, restore.Leader(ctx, pki.FolderOf(t.View).Reader(t), t.View)) {
		t.Report(line, 0)
	}
	t.Report("then: "+status.EndsCopy, 0)
	return nil
}

// bringsBack are the commands that bring a table back. The second is for the table's owner: loaded by
// the superuser, the table would run its owner's functions with all privileges.
func (r *Role) bringsBack(t *runner.Target, major int, leader string) []string {
	members := t.Group("postgres")
	server := told(members[max(0, slices.IndexFunc(members, func(p runner.Peer) bool { return p.Name == leader }))])
	leader = cmp.Or(leader, "LEADER")
	machine, dump := t.Machine(), "sudo -u postgres pg_dump"
	if t.Host.Guest() || len(t.Host.GuestPackages(Name)) > 0 { // the machine may have several major versions
		dump = "sudo -u " + layoutOf(t.View).User() + " " + (&postgres.Role{}).Paths(major, "").Bin + "/pg_dump -U postgres"
	}
	table := "-t"
	if major >= 16 {
		table = "--table-and-children"
	}
	return []string{
		fmt.Sprintf("to bring a table back: ssh %s %s -Fc -h %s %s TABLE DATABASE | ssh %s 'umask 077; cat >TABLE.dump'", machine, dump, r.copyFolder(), table, leader),
		fmt.Sprintf("and, with its owner's password: ssh -t %s pg_restore -1 -h %s -p %d -U OWNER -d DATABASE TABLE.dump", leader, server.Socket, server.Port),
	}
}

// endCopy stops the copy and deletes it.
func (r *Role) endCopy(ctx context.Context, t *runner.Target) error {
	c := r.copyOn(t.View)
	remove := func(ctx context.Context, h modules.Host) error {
		rm := modules.Command{Argv: []string{"rm", "-rf", c.Folder}, Deadline: deleteDeadline}
		if _, err := h.Exec(ctx, rm); err != nil {
			return err
		}
		if err := h.Remove(ctx, c.UnitFile); err != nil {
			return err
		}
		return h.Job(ctx, "", "daemon-reload")
	}
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		folder, err := modules.Lookup(ctx, reader, c.Folder)
		if err != nil {
			return nil, err
		}
		file, err := modules.Lookup(ctx, reader, c.UnitFile)
		if err != nil {
			return nil, err
		}
		if folder == nil && file == nil {
			return nil, nil
		}
		return &modules.Change{Summary: "it is deleted", Deadline: deleteDeadline, Apply: remove}, nil
	}
	return t.Ensure(ctx,
		modules.Service{Name: c.Unit, Stopped: true, Disabled: true}, modules.Func{Name: "copy in " + c.Folder, Find: find})
}
