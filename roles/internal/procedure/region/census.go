package region

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/runner"
)

// Replication gives the standby the same catalogs as its source. A census of the source therefore shows which data is
// not replicated, and a census of a standby member shows which files that member needs outside its data directory.

func (j *job) takeCensus(ctx context.Context, r modules.Reader) (*census.Census, error) {
	return census.Take(ctx, r, member.Server(j.View))
}

// announceSwitchover runs on the source's primary, and lists what the switchover changes or loses.
func (j *job) announceSwitchover(ctx context.Context) error {
	now, err := j.takeCensus(ctx, j)
	if err != nil {
		return err
	}
	j.region.Run.announced = now
	plan := census.Plan{now.EmptyUnlogged(), now.LoseSlots(j.region.LoseSlots), now.KeepPrepared()}
	if moved := now.ListSubscriptions(true); len(moved) > 0 {
		plan = append(plan, census.Change{Text: fmt.Sprintf("these subscriptions resume in %s from where they stop here: %s",
			standbykit.PartnerName(j.View), census.List(moved))})
	}
	plan.Announce(j.Target)
	return errors.Join(j.refuseSlotLoss(now), j.region.LoseUnlogged.RefuseOthers(now, "the switchover"))
}

func (j *job) refuseSlotLoss(now *census.Census) error {
	var names []string
	for _, slot := range now.Slots {
		if !slices.Contains(j.region.LoseSlots, slot.Name) {
			names = append(names, slot.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return runner.Refusing("a standby cluster has no logical slots, so the switchover loses %s",
		strings.Join(names, ", ")).Because("their clients would miss unread changes").
		Next("stop the writes, let the slots' clients catch up, and add -e '{patroni: {lose_slots: [%s]}}'",
			strings.Join(names, ", "))
}

// refuseUnannounced refuses to stop the source if clients have made changes that the switchover's earlier checks did
// not cover, such as creating a logical slot.
func (j *job) refuseUnannounced(ctx context.Context, h modules.Host) error {
	before := j.region.Run.announced
	if before == nil {
		if rest.Of(j.Host).TakesWrites(ctx, h) {
			return errors.New("this host has become the primary since the plan was made")
		}
		return nil // an interrupted run has stopped the server
	}
	now, err := j.takeCensus(ctx, h)
	if err != nil {
		return err
	}
	var found []string
	for _, label := range addedEntries(before.UnloggedWithData(), now.UnloggedWithData()) {
		found = append(found, "the rows of the unlogged table "+label+" would be lost")
	}
	for _, slot := range now.Slots {
		if !slices.Contains(j.region.LoseSlots, slot.Name) {
			found = append(found, "the logical slot "+slot.Name+" would be lost")
		}
	}
	for _, file := range addedEntries(neededFiles(before), neededFiles(now)) {
		found = append(found, "no member of "+standbykit.PartnerName(j.View)+" was checked for "+file)
	}
	for _, label := range addedEntries(before.ListSubscriptions(true), now.ListSubscriptions(true)) {
		found = append(found, "no member of "+standbykit.PartnerName(j.View)+" was checked against the publisher of "+label)
	}
	if len(found) == 0 {
		return nil
	}
	return fmt.Errorf("the database has changed since the plan was made: %s", census.List(found))
}

func addedEntries(before, now []string) []string {
	return slices.DeleteFunc(now, func(entry string) bool { return slices.Contains(before, entry) })
}

func neededFiles(c *census.Census) (files []string) {
	for _, need := range c.Needs(c.Major) {
		files = append(files, need.Paths[0])
	}
	return files
}

// findMissingFiles returns advice for each file that the databases or the permanent slots need and this member lacks.
func (j *job) findMissingFiles(ctx context.Context, own *census.Census) ([]string, error) {
	needs := *own
	needs.Slots = nil
	for _, slot := range j.region.LogicalSlots {
		needs.Slots = append(needs.Slots, census.Slot{Name: slot.Name, Plugin: slot.Plugin})
	}
	return needs.MissingFiles(ctx, j, member.Major(j.View))
}

// checkPrerequisites checks that this member of the standby cluster could serve the databases as the primary. Every
// member is checked, because a later failover may promote any of them.
func (j *job) checkPrerequisites(ctx context.Context) error {
	if err := j.refuseCollations(ctx); err != nil {
		return err
	}
	own, err := j.takeCensus(ctx, j)
	if err != nil {
		return err
	}
	problems, err := j.findMissingFiles(ctx, own)
	if err != nil {
		return err
	}
	if problems = append(problems, j.tryPublishers(ctx, own)...); len(problems) == 0 {
		return nil
	}
	return runner.Refusing("a member of %s is not ready to serve the databases", j.Cluster).
		Because("replication copies only the data directory").Advise(lists.Map(problems, advice.Say)...)
}

// announceSettings runs on the standby leader, and lists the settings that will change for clients.
func (j *job) announceSettings(ctx context.Context) error {
	source := j.PartnerSide.Settings
	if len(source) == 0 {
		j.Warn("the settings of %s could not be read, so they are not compared with those of %s",
			standbykit.PartnerName(j.View),
			j.Cluster)
		return nil
	}
	own, err := standbykit.ReadSettings(ctx, j.Observer)
	if err != nil {
		return fmt.Errorf("cannot read the server's settings: %w", err)
	}
	var differences []string
	for _, name := range member.SortedNames(source) {
		if value, known := own[name]; known && value != source[name] {
			differences = append(differences, fmt.Sprintf("%s from %q to %q", name, source[name], value))
		}
	}
	if len(differences) > 0 {
		text := fmt.Sprintf("%s has different settings from %s, so these change: %s", j.Cluster,
			standbykit.PartnerName(j.View),
			strings.Join(differences, ", "))
		census.Plan{{Text: text}}.Announce(j.Target)
	}
	return nil
}

// announceFailover warns about what a failover to this cluster will lose. It never refuses, because no other cluster is
// left.
func (j *job) announceFailover(ctx context.Context, isLeader bool) {
	own, err := j.takeCensus(ctx, j)
	if err != nil {
		j.Warn("%s could not be checked for missing extension and dictionary files: %v", j.Host.Name, err)
		return
	}
	j.region.Run.outcome.before = *own
	missing, err := j.findMissingFiles(ctx, own)
	if err != nil {
		missing = []string{err.Error()}
	}
	for _, advice := range missing {
		j.Warn("a member of %s is not ready to serve the databases: %s", j.Cluster, advice)
	}
	if isLeader {
		j.planFailover(own).Announce(j.Target)
	}
}

// planFailover lists what a failover loses, using only the standby's information. The standby does not know which
// unlogged tables had rows, or which non-permanent slots the source had.
func (j *job) planFailover(own *census.Census) (plan census.Plan) {
	add := func(names []string, text string) {
		if len(names) > 0 {
			plan = append(plan, census.Change{Text: text + ": " + census.List(names)})
		}
	}
	var unlogged, slots, published []string
	for _, d := range own.Databases {
		for _, u := range d.Unlogged {
			unlogged = append(unlogged, census.Object{Database: d.Name, Name: u.Name}.Label())
		}
		for _, p := range d.Publications {
			published = append(published, census.Object{Database: d.Name, Name: p.Name}.Label())
		}
	}
	for _, slot := range j.region.LogicalSlots {
		slots = append(slots, slot.Name)
	}
	add(unlogged, "these unlogged tables are empty afterwards, because the WAL does not contain their rows")
	add(slots, "these logical slots are recreated, so their clients miss unread changes")
	add(published, "subscribers of these publications lose their slots, and may have rows that "+j.Cluster+" lacks")
	add(own.ListSubscriptions(true), "these subscriptions will miss the rows that only "+standbykit.PartnerName(j.View)+
		" had applied, so compare their tables with the publisher's")
	return plan
}
