package majorupgrade

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// censusFile returns the path of this member's census: the list of objects and settings that the old data had at the
// shutdown checkpoint.
func (j *job) censusFile() string { return census.File(j.View, upgradestate.Name) }

// planUpgrade returns the differences that are allowed between the old and the upgraded data.
func (j *job) planUpgrade(c *census.Census) census.Plan {
	// Any setting may differ, because the data is inspected on a server that runs without Patroni's configuration.
	// compareSettings checks the settings later.
	return census.Plan{c.LoseSlots(j.upgrade.LoseSlots), {Kind: census.KindSetting}}
}

// announceUpgrade adds the upgrade's side effects to the printed plan.
func (j *job) announceUpgrade(s *source) {
	j.planUpgrade(s.census).Announce(j.Target)
	if labels := s.census.ListSubscriptions(false); len(labels) > 0 {
		j.Plan(0, "these subscriptions keep their tables, position and state: %s", census.List(labels))
	}
	j.Plan(0, "updates the extensions where that is safe, warns about the others, gathers statistics and checks the "+
		"indexes, without downtime")
	var creators []string
	for _, role := range s.census.Roles {
		if slices.Contains(role.Attributes, "CREATEROLE") && !slices.Contains(role.Attributes, "SUPERUSER") {
			creators = append(creators, role.Name)
		}
	}
	if j.plan.From < 16 && len(creators) > 0 {
		census.Plan{{Text: "from PostgreSQL 16 on, CREATEROLE manages only roles that were granted WITH ADMIN OPTION: " +
			"grant the managed roles with that option to " + census.List(creators)}}.Announce(j.Target)
	}
}

// oldState is the state of the old data that the new data must preserve.
type oldState struct {
	census      *census.Census
	replication replication
	undumped    undumped
}

// readOld lists the database objects and subscription positions in the old version's data, after the shutdown.
func (j *job) readOld(ctx context.Context, h modules.Host) (oldState, error) {
	var state oldState
	// A list made before the shutdown would miss the subscriptions' final positions. It could also contain a database role
	// that a client then drops, which would cause a needless rollback.
	err := j.withOffline(ctx, h, j.old, func() (err error) {
		if state.census, err = census.Take(ctx, h, j.old.Server()); err != nil {
			return err
		}
		if found := findSyncing(state.census); len(found) > 0 {
			return advice.Errorf("%s", advice.Join(found, "; "))
		}
		if state.undumped, err = readUndumped(ctx, h, j.old.Server()); err != nil {
			return err
		}
		state.replication, err = readReplication(ctx, h, j.old.Server(), state.census)
		return err
	})
	if err != nil {
		return state, err
	}
	return state, state.census.Save(ctx, h, j.censusFile())
}

// completeNew restores what pg_upgrade dropped, and verifies the result while a rollback is still lossless.
func (j *job) completeNew(ctx context.Context, h modules.Host, before oldState) error {
	return j.withOffline(ctx, h, j.new, func() error {
		if err := before.replication.restoreTo(ctx, h, j.new.Server()); err != nil {
			return err
		}
		if err := before.undumped.restoreTo(ctx, h, j.new.Server()); err != nil {
			return err
		}
		if err := j.markStale(ctx, h); err != nil {
			return err
		}
		after, err := census.Take(ctx, h, j.new.Server())
		if err != nil {
			return err
		}
		return j.planUpgrade(before.census).Verify(before.census, after)
	})
}

// compareSettings warns about settings that changed with the version and that the inventory does not set.
func (j *job) compareSettings(ctx context.Context) error {
	before, err := census.Load(ctx, j, j.censusFile())
	if err != nil {
		return err
	}
	if before == nil {
		return nil
	}
	after, err := census.Take(ctx, j, j.new.Server())
	if err != nil {
		return err
	}
	wanted, _ := runner.Section[*postgres.Role](j.View).Settings()
	for _, d := range census.Compare(before, after) {
		if _, isWanted := wanted[strings.ToLower(d.Name)]; d.Kind == census.KindSetting && !isWanted {
			j.advise("%s: set it in postgres.parameters to keep the previous value", d)
		}
	}
	return nil
}

// saveReplicaCensus saves a snapshot of this replica's catalogs, for verifying a later rollback.
func (j *job) saveReplicaCensus(ctx context.Context, h modules.Host) error {
	if rest.Delay(j.Host) > 0 {
		return &modules.LeftError{Why: "a delayed replica has an earlier state"}
	}
	c, err := census.Take(ctx, h, j.old.Server())
	if err == nil {
		return c.Save(ctx, h, j.censusFile())
	}
	// The snapshot is essential only on the replica that stays on the old version.
	if j.isRollbackReplica() {
		return err
	}
	return &modules.LeftError{Why: err.Error()}
}

// announceRollback tells the operator what a rollback to the old version will lose. It refuses if this host lacks
// extension or dictionary files that the old data needs.
func (j *job) announceRollback(ctx context.Context) error {
	saved, err := census.Load(ctx, j, j.censusFile())
	if err != nil {
		return err
	}
	if j.plan.Serves() && j.plan.Phase != upgradestate.Undone && rest.Of(j.Host).TakesWrites(ctx, j) {
		j.announceLosses(ctx, saved)
	}
	// There may be no snapshot if an earlier pgrun release began the upgrade.
	if saved == nil {
		return nil
	}
	if j.isRollbackReplica() { // the new version may be down
		planResubscription(saved).Announce(j.Target)
	}
	missing, err := saved.MissingFiles(ctx, j, j.plan.From)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return runner.Refusing("this member cannot roll back to PostgreSQL %d yet", j.plan.From).
			Because("the old data needs files that are missing on this host").Advise(lists.Map(missing, advice.Say)...)
	}
	return nil
}

// announceLosses reports what a rollback would lose, by comparing the primary with the old data. It only warns on
// errors, because a broken primary must not block the rollback.
func (j *job) announceLosses(ctx context.Context, saved *census.Census) {
	now, err := census.Take(ctx, j, j.new.Server())
	if err != nil {
		j.Warn("the plan may not list everything that is lost: %v", err)
		return
	}
	plan := census.Plan{now.EmptyUnlogged()}
	if len(now.Slots) > 0 {
		var names []string
		for _, slot := range now.Slots {
			names = append(names, slot.Name)
		}
		plan = append(plan, census.Change{Text: "the clients of these logical slots keep rows that the cluster loses, " +
			"and may skip new ones, so recreate each slot (docs/slots.md) and let its client copy all data again: " +
			census.List(names)})
	}
	if saved == nil {
		append(plan, planResubscription(now)...).Announce(j.Target)
		return
	}
	var reverted []string
	for _, d := range census.Compare(saved, now) {
		if d.Kind != census.KindSetting && d.Kind != census.KindSlot && d.Property != census.Data {
			reverted = append(reverted, d.String())
		}
	}
	if len(reverted) > 0 {
		plan = append(plan, census.Change{Text: "these changes since the upgrade are reverted: " + census.List(reverted)})
	}
	plan.Announce(j.Target)
}

// planResubscription announces that subscribed tables will miss changes after the rollback, because a publisher does
// not resend changes that the new version has already confirmed.
func planResubscription(c *census.Census) census.Plan {
	labels := c.ListSubscriptions(false)
	if len(labels) == 0 {
		return nil
	}
	return census.Plan{{LosesData: true, Text: "these subscriptions continue without the changes that they have applied " +
		"since the upgrade, which their publishers do not send again: " + census.List(labels) +
		". Afterwards, drop each, truncate its tables and create it again, as docs/major-upgrade.md shows"}}
}

// verifyRollback checks that the rollback replica, now the leader, has the same contents as when it stopped. Settings
// and slots are exempt, because Patroni sets them from the inventory.
func (j *job) verifyRollback(ctx context.Context) error {
	saved, err := census.Load(ctx, j, j.censusFile())
	if err != nil {
		return err
	}
	if saved == nil {
		return nil
	}
	now, err := census.Take(ctx, j, j.old.Server())
	if err != nil {
		return err
	}
	err = census.Plan{{Kind: census.KindSetting}, {Kind: census.KindSlot}}.Verify(saved, now)
	return modules.Hint(err, "the other members still have their data, so repair the differences on %s, or accept "+
		"them by removing %s on that host; then run major-upgrade-undo.yml again", j.Host.Name, j.censusFile())
}
