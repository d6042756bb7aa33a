package backupexpire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/journalkey"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/options"
	"github.com/pgrun/pgrun/roles/internal/backups/retention"
	"github.com/pgrun/pgrun/roles/internal/deletion"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// Host describes a host's part in the backups.
type Host struct {
	Repositories []retention.Repository // those that this host backs up to, always or as the leader
	Units        []string               // the services that take backups or test them
}

// Variables returns the variables of backup-expire.yml. listNames returns the names of a cluster's repositories.
func Variables(listNames func(*runner.View) []string) []runner.Variable {
	validateName := func(v *runner.View, name string) error {
		if names := listNames(v); !slices.Contains(names, name) {
			return fmt.Errorf("%q is not a repository of %s, which has: %s", name, v.Cluster, strings.Join(names, ", "))
		}
		return nil
	}
	return []runner.Variable{
		{Name: "set", Form: "LABEL", What: "the label of the backup to delete", Valid: validateLabel},
		{Name: "keep_full", Form: "NUMBER", What: "how many full backups each repository keeps", Valid: validateCount},
		{Name: "repository", Form: "NAME", What: "the only repository to delete from: a backup host, s3 or folder",
			Valid: validateName},
		{Name: "force", Form: "true", What: "true, to delete the last backup without page checksum errors",
			Valid: validateForce},
		runner.Consent(),
	}
}

func validateForce(_ *runner.View, value string) error {
	if value != "true" && value != "false" {
		return fmt.Errorf(`%q is not allowed; use "true" or "false"`, value)
	}
	return nil
}

// Check refuses on any host before the first one deletes.
func (h Host) Check(ctx context.Context, t *runner.Target) error {
	if t.Host.In("postgres") {
		// The run was admitted without this if etcd has no quorum. If etcd is down, a full disk may be the cause.
		if open, _ := journalkey.Glance(ctx, api.Of(t.View, t.Get), t.View); open != nil && !importstate.IsOpen(open) {
			return runner.Refusing("%s", open.What).Because("that procedure may need the backups").
				Next("finish the procedure first, or roll it back").Next("to see how, run `pgrun status`")
		}
	}
	plans, err := h.makePlans(ctx, t, parseRequest(t.Given))
	if err != nil {
		return err
	}
	if t.Check { // Expire shows the risks with the plan
		return nil
	}
	return collectRisks(t.Observer, plans).Err()
}

func collectRisks(o *runner.Observer, plans []plan) *override.Risks {
	var risks override.Risks
	for _, p := range plans {
		risks.Add(o, override.Force(), p.findDamageRisk())
	}
	return &risks
}

// Expire deletes the backups.
func (h Host) Expire(ctx context.Context, t *runner.Target) error {
	r := parseRequest(t.Given)
	plans, err := h.makePlans(ctx, t, r)
	if err != nil {
		return err
	}
	if err := collectRisks(t.Observer, plans).Preview(t); err != nil {
		return err
	}
	for _, p := range plans {
		switch {
		case len(p.deleted) > 0:
			if err := p.apply(ctx, t, r); err != nil {
				return err
			}
		case r.label != "":
			t.Warn("%s has no backup %s, so nothing is deleted there", p.Title, r.label)
		default:
			t.ReportValues(fmt.Sprintf("nothing to delete in %s; full backups: %d", p.Title,
				len(retention.FilterBackups(p.kept, retention.IsFull))), 0, p.listValues(0))
		}
	}
	return nil
}

func parseRequest(given map[string]string) request {
	count, _ := strconv.Atoi(given["keep_full"]) // validated, or not given
	return request{label: given["set"], keepFull: count, repository: given["repository"]}
}

// makePlans returns a plan for each repository in which this host deletes.
func (h Host) makePlans(ctx context.Context, t *runner.Target, r request) (plans []plan, _ error) {
	chosen := slices.DeleteFunc(slices.Clone(h.Repositories), func(p retention.Repository) bool {
		return r.repository != "" && r.repository != p.Name
	})
	if len(chosen) == 0 {
		return nil, nil
	}
	if isOwn, err := isResponsible(ctx, t.Observer); !isOwn {
		return nil, err
	}
	has, err := readRepositories(ctx, t.Observer, chosen)
	if err != nil {
		return nil, err
	}
	if (r.label == "") == (r.keepFull == 0) {
		return nil, refuseRequest(has, chosen)
	}
	if err := h.refuseBusy(ctx, t.Observer, has); err != nil {
		return nil, err
	}
	for _, of := range chosen {
		p, err := newPlan(ctx, t.Observer, has, of, r)
		if err != nil {
			return nil, err
		}
		plans = append(plans, p)
	}
	return plans, nil
}

// isResponsible reports whether this host deletes. Without a backup host that is the leader, since only there
// pgBackRest's lock keeps a backup out. Without a leader no backup can run, and the first member acts.
func isResponsible(ctx context.Context, o *runner.Observer) (bool, error) {
	if o.Host.In(runner.Backups) {
		return true, nil
	}
	leader, _ := backupstatus.Leader(backupstatus.Members(ctx, o, o.View))
	absent := o.Unreached(o.Group("postgres"))
	if slices.Contains(absent, leader) {
		return false, runner.Refusing("the leader takes the backups and must delete them").
			Because("%s", o.ExplainLeftOut(leader)).Next("run this again when %s can be reached", leader)
	}
	for _, name := range runner.Names(o.Group("postgres")) {
		if name == leader || leader == "" && !slices.Contains(absent, name) {
			return name == o.Host.Name, nil
		}
	}
	return false, nil
}

func readRepositories(ctx context.Context, o *runner.Observer, chosen []retention.Repository) (repo.Stanza, error) {
	has, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return has, err
	}
	for _, p := range chosen {
		if err := has.Of(p.Number).Err(); err != nil {
			return has, runner.Refusing("%s is not available", p.Title).Because("%v", err).
				Next("make the repository available again").Next("or choose another repository with -e repository=NAME")
		}
	}
	return has, nil
}

// refuseRequest lists the full backups for an operator who has not said what to delete.
func refuseRequest(has repo.Stanza, chosen []retention.Repository) error {
	var lists []string
	for _, p := range chosen {
		all, sets := listBackups(has, p.Number), []string{}
		for _, full := range retention.FilterBackups(all, retention.IsFull) {
			var size int64
			set := request{label: full.Label}.selectBackups(all).deleted
			for _, b := range set {
				size += b.Info.Repository.Delta
			}
			sets = append(sets, fmt.Sprintf("%s (%s; dependent backups: %d)", full.Label, repo.Size(size), len(set)-1))
		}
		lists = append(lists, fmt.Sprintf("%s has these full backups: %s", p.Title, cmp.Or(strings.Join(sets, ", "), "none")))
	}
	return runner.Refusing("backup-expire.yml needs either -e set=LABEL or -e keep_full=COUNT").
		Because("%s", strings.Join(lists, "; ")).
		Next("to see what it costs to keep only the newest, run `pgrun backup-expire.yml --check -e keep_full=1`")
}

// refuseBusy refuses while a backup or a restore test runs. A backup that begins later waits for pgBackRest's lock.
func (h Host) refuseBusy(ctx context.Context, o *runner.Observer, has repo.Stanza) error {
	for _, name := range h.Units {
		unit, err := o.Unit(ctx, name)
		if err != nil {
			return err
		}
		if unit.Running() {
			return runner.Refusing("%s is running on %s, and may need the backups", name, o.Host.Name).
				Next("run this again when it has ended").
				Next("or, to stop it, run `sudo systemctl stop %s` on %s", name, o.Host.Name)
		}
	}
	if has.Status.Lock.Backup.Held {
		return runner.Refusing("pgBackRest is taking or deleting a backup on %s", o.Host.Name).
			Next("run this again when it has ended")
	}
	return nil
}

func (p plan) apply(ctx context.Context, t *runner.Target, r request) error {
	size, err := p.estimateSize(ctx, t)
	if err != nil {
		return err
	}
	p.warnOfLosses(t)
	labels := describeLabels(p.deleted)
	if err := t.Ensure(ctx, modules.Always("delete backups in "+p.Title, modules.Change{
		Label:   modules.Verb("delete").Of("the backups " + labels + " in " + p.Title),
		Summary: labels, Deadline: gauge.Deadline,
		Apply: func(ctx context.Context, h modules.Host) error {
			if err := p.deleteBackups(ctx, h, r); err != nil {
				return err
			}
			return p.verify(ctx, t.Observer)
		},
	})); err != nil {
		return err
	}
	verb := "deleted"
	if t.Check {
		verb = "would delete"
	}
	t.ReportValues(fmt.Sprintf("%s %s: about %s with their WAL", verb, labels, repo.Size(size)), 0, p.listValues(size))
	t.Report(p.describeRest(), 0)
	return nil
}

func (p plan) deleteBackups(ctx context.Context, h modules.Host, r request) error {
	despiteDamage, err := options.AllowDamage(ctx, h, p.kept...) // findDamageRisk takes the place of that guard
	if err != nil {
		return err
	}
	// The disk of the log may be full too.
	args := slices.Concat(r.renderOptions(p.Number, p.selection), despiteDamage, []string{"--log-level-file=off"})
	expire := p.client.Command(gauge.Deadline, "expire", args...)
	activity := pggauge.Activity{What: "deletion of backups"}
	_, err = activity.Exec(ctx, h, expire)
	if p.Dir == "" || !isDiskFull(err) {
		return repo.Explain(err)
	}
	// pgBackRest deletes the manifests, then saves its list of backups, and only then deletes their files. If there is no
	// room for the list, delete the files first. It drops such backups from the list, and goes on with the WAL.
	job := deletion.Job{User: p.client.User(), Exec: activity.Exec}
	for _, b := range slices.Backward(p.deleted) {
		if err := job.Delete(ctx, h, p.Dir+"/backup/"+p.client.Stanza+"/"+b.Label); err != nil {
			return err
		}
	}
	_, err = activity.Exec(ctx, h, expire)
	return repo.Explain(err)
}

func isDiskFull(err error) bool {
	exit, ok := errors.AsType[*modules.ExitError](err)
	return ok && (strings.Contains(exit.Stderr, "No space left on device") ||
		strings.Contains(exit.Stderr, "Disk quota exceeded"))
}

// verify compares the repository with the plan. A backup may have been added meanwhile.
func (p plan) verify(ctx context.Context, o *runner.Observer) error {
	has, err := readRepositories(ctx, o, []retention.Repository{p.Repository})
	if err != nil {
		return err
	}
	dirs, err := p.listDir(ctx, o, "backup/"+p.client.Stanza)
	if err != nil {
		return err
	}
	listed := listLabels(listBackups(has, p.Number))
	for _, b := range p.deleted {
		if _, hasFiles := dirs[b.Label]; hasFiles || slices.Contains(listed, b.Label) {
			return modules.Hint(fmt.Errorf("%s still has the backup %s", p.Title, b.Label),
				"to list the backups, run `sudo -u postgres pgbackrest info --stanza=%s` on a database host", p.client.Stanza)
		}
	}
	left, err := readRestorable(ctx, o, has, p.Number)
	if err != nil {
		return err
	}
	if lost := subtractPeriods(p.after, left); len(lost) > 0 {
		return modules.Hint(fmt.Errorf("contrary to the plan, %s cannot restore the moments from %s to %s", p.Title,
			formatTime(lost[0].From), formatTime(lost[0].Until)), "run `pgrun backup.yml -e type=full`")
	}
	return nil
}

func (p plan) listValues(freed int64) runner.Values {
	label := func(b repo.Backup) string { return b.Label }
	return runner.Values{
		Fields: values.Fields{"repository": p.Name}, Figures: values.Figures{"freed_bytes": freed},
		Lists: values.Lists{"deleted": lists.Map(p.deleted, label), "kept": lists.Map(p.kept, label)},
	}
}
