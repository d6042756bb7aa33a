package pgbackrest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/deletion"
	"github.com/pgrun/pgrun/roles/internal/job"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/seam"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) copyDir() string { return r.Folder + "/copy" }

func (r *Role) copyOn(v *runner.View) backupstatus.Copy {
	unit := layoutOf(v).copyUnit()
	return backupstatus.Copy{Folder: r.copyDir(), Unit: unit, UnitFile: unitDir + unit}
}

// copyService returns the systemd unit that runs a point-in-time copy of the cluster. The unit does not start at boot,
// and systemd unloads it after a failure.
func (r *Role) copyService(v *runner.View, c restorekit.Copy) string {
	options := lists.Join(c.Options, " ", escape.UnitArgument)
	return `# Written by pgrun.
[Unit]
Description=Copy of ` + v.Cluster + `: ` + escape.UnitText(c.Moment) + `
CollectMode=inactive-or-failed
[Service]
Type=forking
PIDFile=` + r.copyDir() + `/data/postmaster.pid
ExecStart=` + layoutOf(v).scriptPath(backup.Try()) + ` ` + r.copyDir() + ` ` + options + `
KillSignal=SIGQUIT
` + renderJobSettings(layoutOf(v).copyUnit(), r.copyDir()) + r.restoredDataSandbox(layoutOf(v))
}

func (r *Role) copyAction(chooser seam.CopyChooser) seam.Do {
	return withLocales(func(ctx context.Context, t *runner.Target) error { return r.runCopy(ctx, t, chooser) })
}

// runCopy implements the copy action. It restores the cluster to a point in time in a separate directory and starts
// PostgreSQL there. Local users connect through its Unix socket.
func (r *Role) runCopy(ctx context.Context, t *runner.Target, chooser seam.CopyChooser) error {
	if parseRequest(t.Given).EndsCopy {
		return r.endCopy(ctx, t)
	}
	if !isFirstReachable(t.Observer) {
		return nil
	}
	there, err := r.copyOn(t.View).Find(ctx, t)
	if err != nil {
		return err
	}
	if there != nil {
		return r.joinCopy(ctx, t, chooser, there)
	}
	return r.startCopy(ctx, t, chooser)
}

func (r *Role) startCopy(ctx context.Context, t *runner.Target, chooser seam.CopyChooser) error {
	c, err := chooser.Choose(ctx, t.Observer)
	if err != nil {
		return err
	}
	if err := c.RefuseFull(ctx, t, r.Folder); err != nil {
		return err
	}
	if members := t.Group("postgres"); len(t.Unreached(members)) == len(members) {
		t.Warn("no database host is reachable, so the latest writes may not be in the archive. If the cluster was " +
			"restored after your target time, the copy may follow the wrong timeline. To choose a timeline, add -e timeline=N")
	}
	if c.Damage != "" {
		t.Warn("%s", c.Damage)
	}
	queue, err := r.queueLimitMB(ctx, t.Observer)
	if err != nil {
		return err
	}
	j := newCopyJob(t.View, c)
	start := func(ctx context.Context, h modules.Host) error {
		if err := h.Job(ctx, "", "daemon-reload"); err != nil {
			return err
		}
		return j.Start(ctx, h)
	}
	steps := append(r.programFiles(t.View, t.Facts, queue), // the scripts of an older pgrun cannot make copies
		modules.File{Path: unitDir + layoutOf(t.View).copyUnit(), Content: r.copyService(t.View, c),
			Attributes: modules.Root(0o644)},
		modules.Always("copy of the cluster", modules.Change{
			Label: modules.VerbStart.Of("a copy of the cluster from " + c.From.Label + " (" + repo.Size(c.From.Info.Size) +
				") up to " + c.Moment),
			Summary: c.Moment + ", from " + repo.Size(c.From.Info.Size) + " of " + c.From.Label, Apply: start,
		}))
	if err := t.Ensure(ctx, steps...); err != nil {
		return err
	}
	return r.followCopy(ctx, t, j, c)
}

// joinCopy follows the copy that an earlier run has begun. It refuses one of another target, or that has stopped.
func (r *Role) joinCopy(ctx context.Context, t *runner.Target, chooser seam.CopyChooser,
	there *backupstatus.Copied,
) error {
	c, err := chooser.Describe(t.Observer)
	if err != nil {
		return err
	}
	if wanted := parseRequest(t.Given); !there.IsOf(c.Moment, wanted.Set, wanted.Timeline) {
		return runner.Refusing("%s", there).Next("%s", backupstatus.AdviseEndCopy())
	}
	t.Warn("%s, so no new copy is made", there)
	c.From.Label = there.FindOption("set")
	return r.followCopy(ctx, t, newCopyJob(t.View, c), c)
}

func (r *Role) followCopy(ctx context.Context, t *runner.Target, j *job.Job, c restorekit.Copy) error {
	if t.Check {
		return nil
	}
	if err := j.Follow(ctx, t); err != nil {
		return err
	}
	if c.Major == 0 { // the backup may be from before a major upgrade
		version, _ := t.ReadFile(ctx, r.copyDir()+"/data/PG_VERSION", 0)
		c.Major, _ = strconv.Atoi(strings.TrimSpace(string(version)))
	}
	return r.reportCopy(ctx, t, c)
}

// newCopyJob returns the job that restores the copy, and replays WAL until its server accepts writes.
func newCopyJob(v *runner.View, c restorekit.Copy) *job.Job {
	unit := layoutOf(v).copyUnit()
	outcome := func(_ context.Context, _ modules.Reader, end job.End) error {
		if end.Unit.ActiveState == "active" {
			return nil
		}
		if restorekit.IsTargetUnreached(&modules.ExitError{Stderr: strings.Join(end.Log, "\n")}) {
			return modules.Hint(fmt.Errorf("the archive ended before %s", c.Moment), "%s", c.Unreached)
		}
		return modules.Hint(fmt.Errorf("the copy did not finish: %s", quoteEnd(end)),
			"the same command starts it again; %s", journald.More(v.Host.Name, unit))
	}
	return &job.Job{
		Unit: unit, Name: "the copy is ready", What: "the copy", IsServer: true, Gauge: backupstatus.GaugeOf(unit),
		Advice: advice.Say("the same command follows it again; ").Add(backupstatus.AdviseEndCopy()), Outcome: outcome,
	}
}

// isFirstReachable reports whether this is the first reachable backup host. Only that host makes the point-in-time
// copy.
func isFirstReachable(o *runner.Observer) bool {
	for _, p := range o.Group(group) {
		if len(o.Unreached([]runner.Peer{p})) == 0 {
			return p.Name == o.Host.Name
		}
	}
	return false
}

const readCopy = `SELECT pg_catalog.json_build_object('newest', pg_catalog.pg_last_xact_replay_timestamp(),
  'invalid', ARRAY(SELECT datname FROM pg_catalog.pg_database WHERE datconnlimit OPERATOR(pg_catalog.=) '-2'));
`

// reportCopy reports the state of the point-in-time copy and the commands to use it.
func (r *Role) reportCopy(ctx context.Context, t *runner.Target, c restorekit.Copy) error {
	major := cmp.Or(c.Major, runner.Section[*cluster.Role](t.View).PostgresVersion)
	server := postgres.Server{Bin: (&postgres.Role{}).Paths(major, "").Bin, Data: r.copyDir() + "/data",
		Socket: r.copyDir(), Port: 5432, Major: major, Account: layoutOf(t.View).User()}
	var state struct {
		Newest  *time.Time
		Invalid []string
	}
	if err := server.Query(ctx, t, "postgres", readCopy, nil, &state); err != nil {
		return err
	}
	if len(state.Invalid) > 0 {
		t.Warn("these databases are invalid in the copy, because DROP DATABASE was in progress at the recovery target: %s. "+
			"To read them, delete the copy and make a new one with a target before "+
			"that command", strings.Join(state.Invalid, ", "))
	}
	last, fields := "none since the backup "+c.From.Label, values.Fields{"backup_label": c.From.Label}
	if state.Newest != nil {
		last = state.Newest.UTC().Format(time.RFC3339Nano)
		fields["last_transaction"] = last
	}
	t.ReportValues(fmt.Sprintf("a copy of the cluster is running: %s; last transaction: %s", c.Moment, last), 0,
		runner.Values{Fields: fields})
	leader := restorekit.FindLeader(ctx, pki.FolderOf(t.View).Reader(t), t.View)
	for _, line := range r.tableRestoreCommands(t, major, leader) {
		t.Report(line, 0)
	}
	t.Advise("finally, %s", backupstatus.AdviseEndCopy())
	return nil
}

// tableRestoreCommands returns the commands that recover one table. The second command loads the dump as the table's
// owner, because loading it as the superuser would run the owner's functions with full privileges.
func (r *Role) tableRestoreCommands(t *runner.Target, major int, leader string) []string {
	members := t.Group("postgres")
	server := hostInfoOf(members[max(0, slices.IndexFunc(members, func(p runner.Peer) bool { return p.Name == leader }))])
	leader = cmp.Or(leader, "LEADER")
	if cluster.IsHardened(members[0]) { // the socket is closed to the operator's user
		server.Socket = "localhost"
	}
	machine, dump := t.Machine(), "sudo -u postgres pg_dump"
	if t.Host.Guest() || len(t.Host.GuestPackages(Name)) > 0 { // the machine may have several major versions
		dump = "sudo -u " + layoutOf(t.View).User() + " " + (&postgres.Role{}).Paths(major, "").Bin + "/pg_dump -U postgres"
	}
	table := "-t"
	if major >= 16 {
		table = "--table-and-children"
	}
	return []string{
		fmt.Sprintf("to recover a table: `ssh %s %s -Fc -h %s %s TABLE DATABASE | ssh %s 'umask 077; cat >TABLE.dump'`",
			machine, dump, r.copyDir(), table, leader),
		fmt.Sprintf("and, with its owner's password: `ssh -t %s pg_restore -1 -h %s -p %d -U OWNER -d DATABASE TABLE.dump`",
			leader, server.Socket, server.Port),
	}
}

// endCopy stops the point-in-time copy and deletes it.
func (r *Role) endCopy(ctx context.Context, t *runner.Target) error {
	c := r.copyOn(t.View)
	remove := func(ctx context.Context, h modules.Host) error {
		read := func(ctx context.Context) (gauge.Reading, error) { return backupstatus.GaugeOf(c.Unit)(ctx, h) }
		stop := func(ctx context.Context) error { return job.Stop(ctx, h, c.Unit) } // it deletes an unfinished copy
		if err := gauge.Watch(ctx, gauge.Standstill, read, stop); err != nil {
			return err
		}
		activity := pggauge.Activity{What: "deletion of the copy"}
		files := deletion.Job{User: layoutOf(t.View).User(), RootFinishes: true, Exec: activity.Exec}
		if err := files.Delete(ctx, h, c.Folder); err != nil {
			return err
		}
		if err := h.Remove(ctx, c.UnitFile); err != nil {
			return err
		}
		return h.Job(ctx, "", "daemon-reload")
	}
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		dir, err := modules.Lookup(ctx, reader, c.Folder)
		if err != nil {
			return nil, err
		}
		file, err := modules.Lookup(ctx, reader, c.UnitFile)
		if err != nil {
			return nil, err
		}
		if dir == nil && file == nil {
			return nil, nil
		}
		return &modules.Change{
			Label:   modules.Verb("delete").Of("the copy in " + c.Folder),
			Summary: "it is deleted", Deadline: gauge.Deadline, Apply: remove,
		}, nil
	}
	return t.Ensure(ctx, modules.Func{Name: "copy in " + c.Folder, Find: find})
}
