// Package reinit replaces the data of a replica with a new copy. Where Patroni cannot delete the data, the package
// does, and starts Patroni again.
package reinit

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/replica"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/deletion"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Replica is this host's member.
type Replica struct {
	Member member.Member
	View   *runner.View
	// Locations are the tablespace directories of the inventory and of the leader.
	Locations []string
}

// IsNeeded reports whether Patroni cannot reinitialize this host's member. On a damaged pg_control it responds for a
// moment before it exits again.
func IsNeeded(ctx context.Context, r modules.Reader, v *runner.View) bool {
	node, err := rest.Of(v.Host).Node(ctx, r)
	if err != nil {
		return true
	}
	if node.Up() || node.Copies() {
		return false
	}
	paths := member.Paths(v)
	control, _ := controldata.Read(ctx, r, paths.Bin, paths.Data) // Patroni copes with data that has no pg_control
	return control.IsDamaged
}

// Plan is what would be deleted.
type Plan struct {
	Leader string
	// HasControl is false if a copy or a deletion was interrupted, or if there is no data.
	HasControl bool
	// KeepsTables is whether the files of tables stay, for a restore by delta. Patroni reads none of them at its start.
	KeepsTables bool

	control controldata.Control
	data    string
	// entries are deleted in this order. The data directory comes last: its links lead a later run to the others.
	entries []string
	dirs    []string // that hold the entries
}

// String names what is lost.
func (p Plan) String() string {
	if len(p.dirs) == 0 {
		return "it has no data, and gets a new copy"
	}
	text := fmt.Sprintf("Patroni is stopped, and its data (%s) is deleted and copied again", strings.Join(p.dirs, ", "))
	if p.KeepsTables {
		text += "; a copy from a backup keeps the files that match it"
	}
	switch {
	case !p.HasControl || p.control.IsDamaged:
		return text + ". It has no valid pg_control: if it was ever the primary, commits that only it has are lost"
	case wasPrimary(p.control):
		return text + fmt.Sprintf(". It last ran as the primary (timeline %d, checkpoint at %s): its commits that did "+
			"not reach %s are lost", p.control.Timeline, p.control.Checkpoint, p.Leader)
	}
	return text
}

// listFiles adds the member's tablespaces, WAL and data directory to the plan.
func (w Replica) listFiles(ctx context.Context, r modules.Reader, p *Plan) error {
	tablespaces, err := storage.TablespacesOf(ctx, r, p.data)
	if err != nil {
		return err
	}
	wal, err := findWALDir(ctx, r, p.data)
	if err != nil {
		return err
	}
	wals := []string{wal, member.Paths(w.View).WAL}
	if !p.HasControl { // a copy makes the links last
		tablespaces = append(tablespaces, w.Locations...)
	}
	p.KeepsTables = canRestoreByDelta(ctx, r, p)
	var seen []string
	for _, dir := range slices.Concat(tablespaces, wals, []string{p.data}) {
		if dir == "" || slices.Contains(seen, dir) {
			continue
		}
		seen = append(seen, dir)
		prefix := ""
		if slices.Contains(tablespaces, dir) { // other major versions may have their data beside it
			prefix = fmt.Sprintf("PG_%d_", member.Major(w.View))
		}
		if err := p.addEntries(ctx, r, dir, prefix); err != nil {
			return err
		}
	}
	return nil
}

// canRestoreByDelta reports whether Patroni tries a backup, and the data has its links to the tablespaces. Patroni
// needs them to delete the files if it copies the leader after all. What cannot be read is not kept.
func canRestoreByDelta(ctx context.Context, r modules.Reader, p *Plan) bool {
	own, _ := member.Configured(ctx, r)
	manifest, _ := modules.Lookup(ctx, r, p.data+"/"+replica.Manifest)
	return slices.Contains(own.PostgreSQL.CreateReplica, member.FromBackup) && (p.HasControl || manifest != nil)
}

// findWALDir returns the directory to which pg_wal is a link, or "". A directory that has no archive_status is not
// known to hold WAL, so it is left alone.
func findWALDir(ctx context.Context, r modules.Reader, data string) (string, error) {
	link, err := modules.Lookup(ctx, r, data+"/pg_wal")
	if err != nil {
		return "", err
	}
	if link == nil || link.Target == "" {
		return "", nil
	}
	dir := path.Clean(link.Target)
	if !path.IsAbs(dir) {
		dir = path.Join(data, dir)
	}
	status, err := modules.Lookup(ctx, r, dir+"/archive_status")
	if status == nil {
		return "", err
	}
	return dir, nil
}

func (p *Plan) addEntries(ctx context.Context, r modules.Reader, dir, prefix string) error {
	if err := refuseUnmounted(ctx, r, dir); err != nil {
		return err
	}
	names, err := r.ReadDir(ctx, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, prefix) || name == "lost+found"
	})
	for _, name := range names {
		isForDelta := prefix != "" || slices.Contains([]string{"base", "pg_tblspc", replica.Manifest}, name)
		if !p.KeepsTables || !isForDelta {
			p.entries = append(p.entries, dir+"/"+name)
		}
	}
	if len(names) > 0 {
		p.dirs = append(p.dirs, dir)
	}
	return nil
}

// Step returns the step that stops Patroni and deletes the data. It is one change, which a host completes even if it
// loses the controller.
func (w Replica) Step() modules.Module {
	return modules.Always("data of this replica", modules.Change{
		Summary: "deleted", Deadline: gauge.Deadline, Apply: w.stopAndDelete,
		Label: modules.Verb("delete").Of("the data of this replica"),
	})
}

func (w Replica) stopAndDelete(ctx context.Context, h modules.Host) error {
	// The unit stays enabled: after a reboot, Patroni finds whole data, data without pg_control, or none.
	stop := func(ctx context.Context) error { return h.Job(ctx, conf.Unit, "stop") }
	if err := patronikit.WatchServer(ctx, h, postgres.Wanted(w.View), stop); err != nil {
		return err
	}
	// Until now, Patroni could have started PostgreSQL, or taken the leader lock.
	rounds.End(ctx)
	plan, err := w.Prepare(ctx, h)
	if err != nil {
		return err
	}
	if err := refuseLeftovers(ctx, h); err != nil {
		return err
	}
	if plan.HasControl { // without it, PostgreSQL never starts on what an interruption leaves
		if err := runAsPostgres(ctx, h, "rm", "--force", plan.data+"/global/pg_control"); err != nil {
			return err
		}
		if err := runAsPostgres(ctx, h, "sync", plan.data+"/global"); err != nil {
			return err
		}
	}
	if plan.KeepsTables { // a later run keeps them too. On a full disk it may not, which only takes longer
		_ = runAsPostgres(ctx, h, "touch", plan.data+"/"+replica.Manifest)
	}
	return deletion.Job{User: pgusers.Superuser}.Delete(ctx, h, plan.entries...)
}

// runAsPostgres avoids root, because postgres could have placed links in its directories.
func runAsPostgres(ctx context.Context, h modules.Host, argv ...string) error {
	_, err := h.Exec(ctx, modules.Command{Argv: argv, User: pgusers.Superuser, Deadline: gauge.Deadline})
	return err
}
