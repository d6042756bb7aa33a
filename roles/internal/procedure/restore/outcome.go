package restore

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
)

// The restoring host keeps two censuses (catalog snapshots): one of the current data, and one of the restored data at
// the end of its recovery.

func (j *job) currentCensusPath() string  { return census.File(j.View, "restore") }
func (j *job) restoredCensusPath() string { return census.File(j.View, "restored") }

// takeCurrentCensus summarizes the contents of the local server's databases. On failure it returns nil rather than an
// error, because damaged data may be the reason for the restore.
func (j *job) takeCurrentCensus(ctx context.Context, r modules.Reader) *census.Census {
	if running, _ := isServerRunning(ctx, r, j.server.Data); !running {
		return nil
	}
	present, err := census.TakeReadable(ctx, j.Target, r, j.server)
	if err != nil {
		j.Warn("cannot list the side effects of the restore, because the current data is unreadable: %v", err)
	}
	return present
}

// saveCurrentCensus saves a summary of the current databases' contents. For a restore to the end of the archive, it
// also publishes in etcd which files the current data needs, because the restored data will need the same files.
func (j *job) saveCurrentCensus() modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		present := j.takeCurrentCensus(ctx, r)
		if present == nil {
			return nil, nil
		}
		apply := func(ctx context.Context, h modules.Host) error {
			if err := present.Save(ctx, h, j.currentCensusPath()); err != nil {
				return err
			}
			if !j.target.isFullRecovery() || j.isOtherCluster {
				return nil
			}
			return j.publishCheckResult(ctx, h, present, nil)
		}
		return &modules.Change{
			Label:   modules.Verb("save").Of("a catalog snapshot of the current data").Internal(),
			Summary: "saved", Apply: apply,
		}, nil
	}
	return modules.Func{Name: "census of the current data", Find: find}
}

// expectedLosses lists the side effects of a restore: it loses state that no backup contains, and rewinds state that
// other servers depend on.
func (j *job) expectedLosses(present *census.Census) census.Plan {
	var slots, subscriptions, publications []string
	for _, slot := range present.Slots {
		slots = append(slots, slot.Name)
	}
	for _, d := range present.Databases {
		for _, s := range d.Subscriptions {
			subscriptions = append(subscriptions, census.Object{Database: d.Name, Name: s.Name}.Label())
		}
		for _, p := range d.Publications {
			publications = append(publications, census.Object{Database: d.Name, Name: p.Name}.Label())
		}
	}
	plan := census.Plan{present.EmptyUnlogged(), present.LoseSlots(slots)}
	if j.target.isFullRecovery() && !j.isOtherCluster {
		return plan
	}
	if len(subscriptions) > 0 {
		plan = append(plan, census.Change{Text: "these subscriptions are rewound, and their publishers do not resend what " +
			"they have sent since the target: " + census.List(subscriptions)})
	}
	if len(publications) > 0 {
		plan = append(plan, census.Change{Text: "the subscribers of these publications keep changes that the restore " +
			"removes from this cluster, and may skip new ones until you recreate their slots (docs/slots.md): " +
			census.List(publications)})
	}
	return plan
}

// warnOfUnlogged names the unlogged tables of the restored data, except those whose loss was already announced.
func (j *job) warnOfUnlogged(ctx context.Context, r modules.Reader, restored *census.Census) error {
	present, err := census.Load(ctx, r, j.currentCensusPath())
	if err != nil {
		return err
	}
	var announced, empty []string
	if present != nil {
		announced = present.UnloggedWithData()
	}
	for _, d := range restored.Databases {
		for _, u := range d.Unlogged {
			if label := (census.Object{Database: d.Name, Name: u.Name}).Label(); !slices.Contains(announced, label) {
				empty = append(empty, label)
			}
		}
	}
	if len(empty) > 0 {
		j.Warn("these tables are empty in the restored data, because they were unlogged at the recovery target: %s",
			census.List(empty))
	}
	return nil
}

// notInWAL returns the differences to expect between two servers that have replayed the same WAL.
func notInWAL() census.Plan {
	return census.Plan{{Kind: census.KindUnlogged}, {Kind: census.KindSlot}, {Kind: census.KindSetting}, ownPasswords()}
}

// ownPasswords covers the passwords of Patroni's roles, which the restore sets after its census.
func ownPasswords() census.Change {
	own := []string{pgusers.Superuser, pgusers.Replicator, pgusers.RewindUser}
	return census.Change{Kind: census.KindRole, Property: census.Verifier, Labels: own}
}

// recordRestored inspects the restored data at the end of its recovery. If all of the cluster's WAL was replayed, the
// restored data must match the current data.
func (j *job) recordRestored(ctx context.Context, h modules.Host) error {
	restored, faults, err := j.checkRestoredData(ctx, h)
	if err != nil {
		return err
	}
	present, err := census.Load(ctx, h, j.currentCensusPath())
	if err != nil {
		return err
	}
	if present != nil && j.needsAllWAL() {
		same, err := j.isSameCluster(ctx, h)
		if err != nil {
			return err
		}
		if differs := notInWAL().Verify(present, restored); same && differs != nil {
			faults = append(faults, differs.Error())
		}
	}
	if err := restored.Save(ctx, h, j.restoredCensusPath()); err != nil {
		return err
	}
	return j.publishCheckResult(ctx, h, restored, faults)
}

// restoreResult names the census.Result that stays until the procedure is closed.
const restoreResult = "restore"

// reportOutcome reports how the restored data differs from the old data, and what the operator has to do about it.
func (j *job) reportOutcome(ctx context.Context) error {
	restored, err := census.Load(ctx, j, j.restoredCensusPath())
	if err != nil {
		return err
	}
	if restored == nil {
		return j.repeatOutcome(ctx)
	}
	former, err := census.Load(ctx, j, j.currentCensusPath())
	if err != nil {
		return err
	}
	serving, failure := census.TakeReadable(ctx, j.Target, j, j.server)
	if err := ctx.Err(); err != nil {
		return err
	}
	result := describeOutcome(former, restored, serving)
	if failure == nil {
		failure = notInWAL().Verify(restored, serving)
	}
	if failure != nil { // clients are already connected and may have caused a difference, so it is only a warning
		result.Warn("could not verify that the live data matches the restored data (%v). Check whether a client has "+
			"changed the data", failure)
	}
	result.Show(j.Target)
	if err := result.Save(ctx, j.Target, restoreResult); err != nil {
		return err
	}
	// From here on, a run that resumes this one repeats the result.
	return j.Ensure(ctx, removeMarker(j.restoredCensusPath()))
}

// repeatOutcome shows what reportOutcome found in a run that did not finish.
func (j *job) repeatOutcome(ctx context.Context) error {
	result, err := census.LoadResult(ctx, j.Target, restoreResult)
	if err != nil {
		return err
	}
	result.Show(j.Target)
	return nil
}

// describeOutcome compares the old data with the restored data. former and serving are nil if they could not be read.
func describeOutcome(former, restored, serving *census.Census) *census.Result {
	result := &census.Result{}
	var changes []census.Difference
	if former != nil {
		changes = census.Compare(former, restored)
	}
	reportChanges(result, changes)
	warnOfSubscriptions(result, former, restored, changes)
	for _, d := range restored.Databases {
		if d.IsUnread {
			warnOfUnread(result, d.Name, serving, former)
		}
	}
	if invalid := restored.InvalidDatabases(); len(invalid) > 0 {
		result.Warn("these databases are invalid, because DROP DATABASE was in progress: %s. Drop them, or restore to an "+
			"earlier point", census.List(invalid))
	}
	if len(restored.Prepared) > 0 {
		result.Warn("these transactions are prepared in the restored data, and their coordinator may have forgotten them. "+
			"They hold locks, and block vacuum and new logical slots: %s", restored.Prepared.Advice())
	}
	return result
}

// reportChanges reports how the restored catalogs differ from the old ones. Other kinds of difference were announced
// before the restore.
func reportChanges(result *census.Result, changes []census.Difference) {
	var lines []string
	for _, d := range changes {
		if d.Kind != census.KindSlot && d.Kind != census.KindSetting && d.Property != census.Data &&
			d.Property != census.Position && !ownPasswords().Covers(d) {
			lines = append(lines, d.String())
		}
	}
	const maxLines = 20
	for _, line := range lines[:min(maxLines, len(lines))] {
		result.Report("compared with the old data, %s", line)
	}
	if len(lines) > maxLines {
		result.Report("compared with the old data, there are %d more differences", len(lines)-maxLines)
	}
}

const resynchronizeAdvice = "these subscriptions may lack changes that their publishers do not resend: %s. To " +
	"resynchronize a subscription, drop it, empty its tables, and create it again"

// warnOfSubscriptions warns about subscriptions that are disabled or that may be behind their publisher.
func warnOfSubscriptions(result *census.Result, former, restored *census.Census, changes []census.Difference) {
	var disabled, behind []string
	for _, d := range restored.Databases {
		for _, s := range d.Subscriptions {
			object := census.Object{Kind: census.KindSubscription, Database: d.Name, Name: s.Name}
			if !s.Enabled {
				disabled = append(disabled, object.Label())
			}
			wentBack := slices.ContainsFunc(changes, func(c census.Difference) bool {
				return c.Object == object && c.Property == census.Position
			})
			if wentBack || !hasSubscription(former, object) {
				behind = append(behind, object.Label())
			}
		}
	}
	if len(disabled) > 0 {
		result.Warn("these subscriptions are disabled in the restored data: %s. To start one, run "+
			"ALTER SUBSCRIPTION NAME ENABLE", census.List(disabled))
	}
	if len(behind) > 0 {
		result.Warn(resynchronizeAdvice, census.List(behind))
	}
}

// warnOfUnread warns about a database of the restored data that could not be read. The position of its subscriptions is
// unknown, so it names all that the first of the other censuses to have read the database shows.
func warnOfUnread(result *census.Result, database string, others ...*census.Census) {
	result.Warn("the database %s could not be read in the restored data, so its content was not compared with the old "+
		"data", database)
	for _, other := range others {
		d, isRead := findReadDatabase(other, database)
		if !isRead {
			continue
		}
		var labels []string
		for _, s := range d.Subscriptions {
			labels = append(labels, census.Object{Database: database, Name: s.Name}.Label())
		}
		if len(labels) > 0 {
			result.Warn(resynchronizeAdvice, census.List(labels))
		}
		return
	}
	result.Warn(resynchronizeAdvice, "any in "+database)
}

func findReadDatabase(c *census.Census, name string) (d census.Database, isRead bool) {
	if c == nil {
		return d, false
	}
	at := slices.IndexFunc(c.Databases, func(d census.Database) bool { return d.Name == name && d.IsRead() })
	if at < 0 {
		return d, false
	}
	return c.Databases[at], true
}

func hasSubscription(c *census.Census, subscription census.Object) bool {
	d, _ := findReadDatabase(c, subscription.Database)
	return slices.ContainsFunc(d.Subscriptions, func(s census.Subscription) bool { return s.Name == subscription.Name })
}
