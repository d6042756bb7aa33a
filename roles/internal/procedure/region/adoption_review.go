package region

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/runner"
)

// adoptionReview holds a member's findings from checking its copy of the data against this host and against the
// source's last census.
type adoptionReview struct {
	*job
	own    *census.Census
	source *census.Census
	recent bool // the source's census is recent

	unfit    []string      // reasons why this host cannot serve the databases
	blockers []advice.Text // other reasons that block the switchover
	lockouts []advice.Text // clients that may be locked out; they block nothing
	plan     census.Plan
	rebuilds bool // the switchover rebuilds indexes
}

func (r *adoptionReview) announceChange(format string, args ...any) {
	r.plan = append(r.plan, census.Change{Text: fmt.Sprintf(format, args...)})
}

// announceLoss adds a data loss to the plan. The operator must accept the loss with -e consent.
func (r *adoptionReview) announceLoss(format string, args ...any) {
	r.plan = append(r.plan, census.Change{Text: fmt.Sprintf(format, args...), LosesData: true})
}

// isPromoting reports whether the operator has stopped the source and accepted the losses. Advice for the source would
// then come too late.
func (r *adoptionReview) isPromoting() bool {
	return r.given.Checkpoint != "" && r.given.Consent == r.Cluster
}

func (r *adoptionReview) addBlocker(format string, args ...any) {
	r.blockers = append(r.blockers, advice.Format(format, args...))
}

// CheckAdoption runs in site.yml if the cluster is the standby of a server that pgrun does not manage. It saves a list
// of the source's objects, and refuses a host that could not serve the databases. It also warns about anything that
// will block the switchover, and about data that the switchover will lose.
func (g Region) CheckAdoption(ctx context.Context, t *runner.Target) error {
	if _, is := standbykit.Foreign(t.View); !is {
		return nil
	}
	adopting, err := g.Adopting(ctx, t)
	if err != nil {
		return err
	}
	if !adopting {
		return t.Ensure(ctx, modules.File{Path: sourceCensusFile(t.View), Absent: true, IsMarker: true})
	}
	if err := g.recordSource(ctx, t, false); err != nil {
		return err
	}
	r, err := g.newJob(t).reviewAdoption(ctx, true)
	if err != nil {
		return err
	}
	for _, blocker := range r.blockers {
		t.Warn("before the switchover: %s", blocker)
	}
	r.plan.Announce(t)
	return r.refuseProblems(lists.Map(r.unfit, advice.Say))
}

// checkAdoptionReady is the first step of the switchover, on every member. It reports all problems at once, even while
// the source is still running.
func (j *job) checkAdoptionReady(ctx context.Context) error {
	if err := j.awaitForeignCatchUp(ctx); err != nil {
		return err
	}
	if !j.Check {
		if err := j.region.recordSource(ctx, j.Target, true); err != nil {
			return err
		}
	}
	// The first refusal cancels the run, which would cut off the other members' reports. This step only reads, so it can
	// ignore the cancellation.
	unstoppable := context.WithoutCancel(ctx)
	plan, refusal := j.planAdoption(unstoppable)
	report := func(context.Context, modules.Reader) (*modules.Change, error) { return nil, refusal }
	if err := j.Ensure(unstoppable, modules.Func{Name: "nothing blocks the switchover", Find: report}); err != nil {
		return err
	}
	if plan == nil {
		return nil
	}
	j.Plan(0, "is promoted when it has replayed all WAL of %s", standbykit.PartnerName(j.View))
	j.planLastReplay(ctx)
	plan.Announce(j.Target)
	return wouldChange(ctx, j.Target)
}

// planAdoption returns the changes that the switchover from the unmanaged source will make. It does so on the standby
// leader, and returns nil on the other members.
func (j *job) planAdoption(ctx context.Context) (*census.Plan, error) {
	r, err := j.reviewAdoption(ctx, false)
	if err != nil {
		return nil, err
	}
	problems := lists.Map(append(r.unfit, j.tryPublishers(ctx, r.own)...), advice.Say)
	isLeader, err := j.holdsLock(ctx)
	if err != nil {
		return nil, err
	}
	if !isLeader {
		return nil, r.refuseProblems(problems)
	}
	if r.rebuilds {
		j.Plan(runner.EndlessOutage, "blocks clients until the indexes are rebuilt, which takes an unknown time")
	}
	problems = append(problems, r.blockers...)
	unproven := j.refuseUnproven(ctx)
	if !j.Check || unproven != nil { // otherwise the plan lists the losses
		problems = append(problems, r.unconfirmedLosses()...)
	}
	last, refused := errors.AsType[*advice.Problem](unproven)
	if refused && j.given.Checkpoint == "" { // a refused run shows no plan, and now is the time to act
		last.Steps = slices.Concat(r.lockouts, last.Steps)
	}
	switch {
	case unproven != nil && (!refused || len(problems) == 0):
		return nil, unproven
	case refused:
		problems = slices.Concat(problems, []advice.Text{advice.Say("also, ").Add(last.Describe())}, last.Steps)
	}
	return &r.plan, r.refuseProblems(problems)
}

// reviewAdoption finds what would block the switchover from the unmanaged source, and what that switchover would
// change. If anyAge is true, the saved list of the source's objects is trusted however old it is.
func (j *job) reviewAdoption(ctx context.Context, anyAge bool) (r *adoptionReview, err error) {
	r = &adoptionReview{job: j}
	if r.own, err = j.takeCensus(ctx, j); err != nil {
		return nil, err
	}
	if r.source, r.recent, err = loadSource(ctx, j.Observer); err != nil {
		return nil, err
	}
	r.recent = r.recent || anyAge && r.source.Major != 0
	if r.unfit, err = j.findMissingFiles(ctx, r.own); err != nil {
		return nil, err
	}
	r.own.Slots = r.reviewSlots()
	r.reviewUnlogged()
	r.plan = append(r.plan, r.source.KeepPrepared())
	r.reviewPasswords()
	r.reviewPlainClients()
	r.reviewSettings()
	for _, d := range r.own.Databases {
		if !d.AcceptsConnections() {
			continue
		}
		if err := r.reviewSorting(ctx, d.Name); err != nil {
			return nil, err
		}
		if err := r.reviewSubscriptions(ctx, d); err != nil {
			return nil, err
		}
	}
	return r, r.reviewCron(ctx)
}

func (r *adoptionReview) refuseProblems(problems []advice.Text) error {
	if len(problems) == 0 {
		return nil
	}
	return runner.Refusing("%s cannot take over from %s yet", r.Cluster, standbykit.PartnerName(r.View)).
		Because("pgrun found these problems").Advise(problems...)
}

// unconfirmedLosses returns the losses that the operator has not accepted yet, followed by a hint on how to accept
// them.
func (r *adoptionReview) unconfirmedLosses() (losses []advice.Text) {
	for _, change := range r.plan {
		if change.LosesData {
			losses = append(losses, advice.Say(change.Text))
		}
	}
	if len(losses) == 0 || r.given.Consent == r.Cluster {
		return nil
	}
	return append(losses, advice.Say("or accept these losses ").Add(advice.Consent(r.Cluster)))
}

func (g Region) declaresSlot(s census.Slot) bool {
	return slices.Contains(g.LogicalSlots,
		member.LiveSlot{Name: s.Name, Type: member.Logical, Database: s.Database, Plugin: s.Plugin})
}

// reviewSlots returns the source's logical slots that will be recreated after the switchover.
func (r *adoptionReview) reviewSlots() (carried []census.Slot) {
	// A slot's client loses nothing if it is connected: a clean shutdown waits until it has confirmed all changes.
	for _, slot := range r.source.Slots {
		declared := r.region.declaresSlot(slot)
		if declared {
			carried = append(carried, slot)
		}
		giveUp := fmt.Sprintf("add -e '{patroni: {lose_slots: [%s]}}'", r.unprovenSlots())
		switch {
		case slices.Contains(r.region.LoseSlots, slot.Name):
		case !declared:
			r.addBlocker("the source has the logical slot %s: add {%[1]s: {database: %s, plugin: %s}} to patroni.slots, so "+
				"that it is created before clients can write. If nobody needs it, drop it or %s",
				slot.Name, slot.Database, slot.Plugin, giveUp)
		case !slot.Active:
			r.addBlocker("no client is connected to the logical slot %s, so its client would miss unread changes: connect "+
				"the client, and run this again while the source runs. Or stop all writes, let the client read everything, and "+
				"%s", slot.Name, giveUp)
		default:
			r.announceChange("the logical slot %s is recreated before clients can write: keep its client connected until the "+
				"source has stopped, and then point it at %s", slot.Name, r.Cluster)
		}
	}
	r.plan = append(r.plan, r.source.LoseSlots(r.region.LoseSlots))
	if !r.recent && r.mayHaveSlots() {
		r.announceLoss("clients of logical slots may miss rows, because this member has not seen the source's slots in " +
			"the last " +
			"hour: run this again while the source runs")
	}
	return carried
}

// unprovenSlots returns the list to suggest for lose_slots: the slots already listed, plus every slot that blocks the
// switchover.
func (r *adoptionReview) unprovenSlots() string {
	names := slices.Clone(r.region.LoseSlots)
	for _, slot := range r.source.Slots {
		if (!slot.Active || !r.region.declaresSlot(slot)) && !slices.Contains(names, slot.Name) {
			names = append(names, slot.Name)
		}
	}
	return strings.Join(names, ", ")
}

func (r *adoptionReview) mayHaveSlots() bool {
	if level, known := r.source.Settings["wal_level"]; known {
		return level == member.Logical
	}
	return r.own.Settings["wal_level"] == member.Logical ||
		slices.ContainsFunc(r.own.Databases, func(d census.Database) bool { return len(d.Publications) > 0 })
}

// reviewUnlogged announces the unlogged tables whose rows will be lost. It assumes that each unlogged table has rows,
// unless the source recently reported it as empty.
func (r *adoptionReview) reviewUnlogged() {
	empty := map[census.Object]bool{}
	for _, d := range r.source.Databases {
		for _, table := range d.Unlogged {
			empty[census.Object{Database: d.Name, Name: table.Name}] = r.recent && !table.HasData
		}
	}
	for _, d := range r.own.Databases {
		for i, table := range d.Unlogged {
			d.Unlogged[i].HasData = !empty[census.Object{Database: d.Name, Name: table.Name}]
		}
	}
	if change := r.own.EmptyUnlogged(); change.LosesData {
		if r.isPromoting() {
			change.Text += ". Their rows stay on the stopped source"
		} else {
			change.Text += ". To keep them, run ALTER TABLE ... SET LOGGED on the source"
		}
		r.plan = append(r.plan, change)
	}
}

func (r *adoptionReview) reviewSettings() {
	ofMachine := []string{"shared_preload_libraries", "dynamic_library_path"}
	there, here := &census.Census{Settings: r.source.Settings}, &census.Census{Settings: r.own.Settings}
	for _, d := range census.Compare(there, here) {
		if !slices.Contains(ofMachine, d.Name) {
			r.announceChange("%s is %s on the source, and %s here: set it in postgres.parameters to keep the source's value",
				d.Name, d.Before, d.After)
		}
	}
}

// readDecoded returns the enabled subscriptions that write to published tables or, with :all, to any table.
const readDecoded = `SELECT pg_catalog.to_json(ARRAY(SELECT DISTINCT subname FROM pg_catalog.pg_subscription s
  JOIN pg_catalog.pg_subscription_rel ON srsubid OPERATOR(pg_catalog.=) s.oid
  WHERE subenabled AND (:'all'::pg_catalog.bool OR EXISTS (SELECT FROM pg_catalog.pg_publication_tables,
      pg_catalog.to_regclass(pg_catalog.format('%I.%I', schemaname, tablename)) published
    WHERE coalesce(pg_catalog.pg_partition_root(published), published)
      OPERATOR(pg_catalog.=) coalesce(pg_catalog.pg_partition_root(srrelid), srrelid)))));
`

// reviewSubscriptions checks the apply workers, which start at the promotion and can write even while pg_hba.conf
// blocks clients.
func (r *adoptionReview) reviewSubscriptions(ctx context.Context, d census.Database) error {
	for _, s := range d.Subscriptions {
		if s.Enabled {
			r.announceChange("the subscription %s in %s resumes from its position: its publisher must accept connections "+
				"from all members",
				s.Name, d.Name)
		}
	}
	slots := slices.DeleteFunc(slices.Clone(r.own.Slots), func(s census.Slot) bool {
		return s.Database != d.Name || slices.Contains(r.region.LoseSlots, s.Name)
	})
	if len(slots) == 0 || len(d.Subscriptions) == 0 {
		return nil
	}
	all := slices.ContainsFunc(slots, func(s census.Slot) bool { return s.Plugin != "pgoutput" })
	var names []string
	values := map[string]string{"all": strconv.FormatBool(all)}
	if err := member.Server(r.View).Query(ctx, r, d.Name, readDecoded, values, &names); err != nil {
		return err
	}
	for _, name := range names {
		r.requireDisabled(d.Name, name, "before the logical slots exist")
	}
	return nil
}

// reviewCron checks the jobs of pg_cron, which can write even while pg_hba.conf blocks clients.
func (r *adoptionReview) reviewCron(ctx context.Context) error {
	if !strings.Contains(r.own.Settings["shared_preload_libraries"], "pg_cron") {
		return nil
	}
	const read = `SELECT pg_catalog.to_json(
  coalesce(pg_catalog.current_setting('cron.launch_active_jobs', true), 'on')::pg_catalog.bool);`
	var launches bool
	if err := member.Server(r.View).Query(ctx, r, "postgres", read, nil, &launches); err != nil {
		return err
	}
	const advice = "set cron.launch_active_jobs: off in postgres.parameters and run site.yml; remove that setting after " +
		"the switchover"
	switch {
	case launches && r.rebuilds:
		r.addBlocker("jobs of pg_cron would use indexes before they are rebuilt: %s", advice)
	case launches && len(r.own.Slots) > 0:
		r.announceChange("a job of pg_cron may write in the seconds before the logical slots exist. If the slots' clients "+
			"need the rows that it writes, %s", advice)
	}
	return nil
}

func (r *adoptionReview) requireDisabled(database, name, when string) {
	r.addBlocker("the subscription %s would write %s: on the source, in the database %s, run "+
		"`ALTER SUBSCRIPTION %s DISABLE;`. Enable it after the switchover. Its publisher keeps the changes meanwhile",
		name, when, database, quote.ShownIdentifier(name))
}
