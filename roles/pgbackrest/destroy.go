package pgbackrest

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) destroyCheckAction() runner.Action {
	return runner.Action{Name: "destroy-check", Wanted: r.Wanted, Do: func(ctx context.Context, t *runner.Target) error {
		return runPrechecks(ctx, t, []precheck{{true, r.refuseUnmounted}, {t.Host.In(group), refuseOtherMembers}})
	}}
}

func (r *Role) destroyBackupsAction() runner.Action {
	return runner.Action{
		Name: "destroy-backups", Wanted: r.Wanted, Takes: []runner.Variable{runner.Consent()},
		Do: downtime.During(downtime.Destroying, r.destroyBackups),
	}
}

// refuseOtherMembers refuses a backup host that serves none of the inventory's database hosts. After a disaster
// recovery, the old hosts' inventory still names it.
func refuseOtherMembers(ctx context.Context, t *runner.Target) error {
	served, err := listOtherMembers(ctx, t)
	if len(served) == 0 {
		return err
	}
	return runner.Refusing("%s keeps the backups of other database hosts (%s)", t.Host.Name, strings.Join(served, ", ")).
		Next("remove %s from this inventory, and run this again", t.Host.Name)
}

// describeBackups returns what destroy.yml does with the repositories that this host is responsible for.
func (r *Role) describeBackups(o *runner.Observer) string {
	var places []string
	if o.Host.In(group) {
		places = append(places, r.Folder)
	}
	for _, p := range r.sharedRepos(o.View) {
		places = append(places, r.repoLocation(p))
	}
	switch {
	case len(places) == 0:
		return ""
	case downtime.DeletesBackups(o):
		return "DELETES the backups of " + o.Cluster + " in " + strings.Join(places, ", ")
	}
	return "keeps the backups in " + strings.Join(places, ", ")
}

// destroyBackups deletes the cluster's backups, or sets them aside so that a new cluster can have its name.
func (r *Role) destroyBackups(ctx context.Context, t *runner.Target, record downtime.Record) error {
	if ours, err := isSetUp(ctx, t.Observer); !ours {
		return err
	}
	for _, p := range r.sharedRepos(t.View) {
		if err := r.vacateSharedRepo(ctx, t, p, record.Began); err != nil {
			return err
		}
	}
	if !t.Host.In(group) {
		return nil
	}
	return vacateDirectory(ctx, t, r.Folder, record.Began)
}

// vacateDirectory takes the cluster's stanza out of a repository, and leaves those of other clusters.
func vacateDirectory(ctx context.Context, t *runner.Target, dir string, began time.Time) error {
	parts := []string{"/backup/" + t.Cluster, "/archive/" + t.Cluster}
	if downtime.DeletesBackups(t.Observer) {
		return t.Ensure(ctx, footprint.Delete("delete the backups in "+dir, dir+parts[0], dir+parts[1]))
	}
	aside := dir + "/destroyed-" + began.Format("20060102-150405")
	var commands [][]string
	for _, part := range parts {
		content, err := footprint.ListPrefixed(ctx, t, dir+part, "")
		if err != nil {
			return err
		}
		if len(content) > 0 {
			commands = append(commands, []string{"mkdir", "-p", "-m", "0750", aside, path.Dir(aside + part)},
				[]string{"mv", "--no-target-directory", dir + part, aside + part})
		}
	}
	if len(commands) == 0 {
		return nil
	}
	move := func(ctx context.Context, h modules.Host) error {
		for _, argv := range commands {
			command := modules.Command{Argv: argv, User: layoutOf(t.View).User()} // mv copies if it crosses a mount
			if _, err := (pggauge.Activity{What: "move of the backups"}).Exec(ctx, h, command); err != nil {
				return err
			}
		}
		t.Report("the backups are kept in "+aside+", and no longer expire; keep pgbackrest.cipher_pass to read them", 0)
		return nil
	}
	return t.Ensure(ctx, modules.Always("set the backups aside", modules.Change{
		Label:   modules.Verb("move").Of("the backups to " + aside),
		Summary: "in " + aside, Deadline: gauge.Deadline, Apply: move,
	}))
}

// vacateSharedRepo handles a bucket or a shared directory. Any cluster of the same name can write to those, so the
// member's data must show that the backups are its own.
func (r *Role) vacateSharedRepo(ctx context.Context, t *runner.Target, p repository, began time.Time) error {
	place, deletes := r.repoLocation(p), downtime.DeletesBackups(t.Observer)
	if p.s3 && !deletes {
		t.Warn("the backups stay in %s. A new cluster named %s either restores them, or needs another "+
			"pgbackrest.s3.folder", place, t.Cluster)
		return nil
	}
	has, err := repo.Read(ctx, t, repo.Of(t.View))
	if err == nil {
		if has.Of(p.number).Empty() {
			return nil
		}
		err = verifyOwnArchive(ctx, t.Observer, has, p.number)
	}
	if err != nil {
		return leaveSharedRepo(t, place, err)
	}
	if !p.s3 {
		return vacateDirectory(ctx, t, place, began)
	}
	return t.Ensure(ctx, modules.Always("delete the backups in "+place, modules.Change{
		Label: modules.Verb("delete").Of("the backups in " + place), Summary: "as listed", Deadline: gauge.Deadline,
		Apply: func(ctx context.Context, h modules.Host) error {
			return deleteStanza(ctx, h, repo.Of(t.View), p.number)
		},
	}))
}

// leaveSharedRepo leaves a repository to the next member, whose data may be newer. The last one reports it.
func leaveSharedRepo(t *runner.Target, place string, why error) error {
	if t.Place("postgres", t.Host.Name) < t.Size("postgres")-1 {
		return nil
	}
	if downtime.DeletesBackups(t.Observer) {
		return runner.Refusing("the backups in %s are not deleted", place).Because("%v", why).
			Next("to leave them there, run `pgrun destroy.yml -e consent=%s`", t.Cluster)
	}
	t.Warn("the backups in %s stay where they are: %v", place, why)
	return nil
}

func verifyOwnArchive(ctx context.Context, o *runner.Observer, has repo.Stanza, number int) error {
	if err := has.Of(number).Err(); err != nil {
		return err
	}
	pg := postgres.Wanted(o.View)
	control, err := controldata.Read(ctx, o, pg.Bin, pg.Data)
	if err != nil {
		return fmt.Errorf("no data shows that they are this cluster's: %w", err)
	}
	return compareArchive(has, number, control)
}

func compareArchive(has repo.Stanza, number int, control controldata.Control) error {
	if system := has.Current(number); system != control.System {
		return fmt.Errorf("they have the system identifier %s, but this cluster has %s", system, control.System)
	}
	var newest string // archives of earlier major versions come first, and have timelines of their own
	for _, archive := range has.Archive {
		if archive.Database.Repository == number {
			newest = archive.Max
		}
	}
	if wal.TimelineOf(newest) > control.LastTimeline() {
		return fmt.Errorf("a cluster that was restored from them has archived %s, on a later timeline", newest)
	}
	return nil
}

func deleteStanza(ctx context.Context, h modules.Host, c repo.Client, number int) error {
	if _, err := h.Exec(ctx, c.Command(time.Minute, "stop", "--force")); err != nil {
		return repo.Explain(err)
	}
	_, err := pggauge.Activity{What: "deletion of the backups"}.Exec(ctx, h,
		c.Command(gauge.Deadline, "stanza-delete", fmt.Sprint("--repo=", number), "--force"))
	_, cleanup := h.Exec(ctx, c.Command(time.Minute, "start")) // the stop file would keep a new cluster from archiving
	return errors.Join(repo.Explain(err), cleanup)
}
