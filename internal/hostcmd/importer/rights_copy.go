package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules/quote"
)

// rightsTransfer is a comparison with the sessions that act on it.
type rightsTransfer struct {
	rightsComparison
	from, to *rightsServer
	store    *session // of the history; may be nil
	// isDryRun keeps all changes in one transaction, which is never committed.
	isDryRun bool
	// outcomes has the last error of each change that was tried, or nil.
	outcomes map[right]*pgconn.PgError
	renamed  roleMap
}

// compareRights reads the rights of both sides, with those of the links' databases, and calls use.
func (t *task) compareRights(ctx context.Context, links []*link, use func(*rightsTransfer) error) error {
	source := &rightsServer{session: t.describeSource(""), isSource: true}
	local := &rightsServer{session: t.describeLocal("postgres")}
	defer source.close(ctx)
	defer local.close(ctx)
	x := &rightsTransfer{rightsComparison: rightsComparison{task: t}, from: source, to: local}
	if t.IsReverse {
		x.from, x.to = local, source
	}
	var there, here []*session
	for _, l := range links {
		x.databases, there, here = append(x.databases, l.database), append(there, l.source), append(here, l.local)
	}
	read := func(s *rightsServer, databases []*session, into *rights) func() error {
		return func() (err error) {
			if err := s.prepare(ctx, databases); err != nil {
				return err
			}
			*into, err = s.read(ctx)
			return err
		}
	}
	if err := runBoth(read(source, there, &x.source), read(local, here, &x.local)); err != nil {
		return err
	}
	x.sourceMajor, x.localMajor = source.major, local.major
	if err := x.loadHistory(ctx, local.session); err != nil {
		return err
	}
	x.assumeHistory()
	return use(x)
}

// copyRights makes the receiving side's rights like the sending side's, and refuses what still differs.
func (t *task) copyRights(ctx context.Context, links []*link) error {
	return t.compareRights(ctx, links, func(x *rightsTransfer) error {
		if t.IsReverse {
			return x.copyReverse(ctx, links)
		}
		return x.copyForward(ctx, links)
	})
}

// copyLastRights runs during the outage, when both sides are blocked.
func (t *task) copyLastRights(ctx context.Context) error {
	if err := t.copyRights(ctx, t.links); err != nil {
		return err
	}
	if len(t.reply.Obstacles) > 0 {
		return errObstructed
	}
	return nil
}

func (x *rightsTransfer) copyForward(ctx context.Context, links []*link) error {
	plan := x.planForward()
	result, err := x.applyPlan(ctx, plan, links)
	if err != nil {
		return err
	}
	next := x.history
	next.addSeen(plan.sent)
	if x.Operation == Drain {
		_, _, widened := x.compareInventory(plan) // the source may have revoked something since the plan
		x.refuseWidening(widened)
		next.Switched = result.digestPasswords()
	}
	return x.saveHistory(ctx, next)
}

func (x *rightsTransfer) copyReverse(ctx context.Context, links []*link) error {
	if x.history.Switched == nil {
		return nil // the plan has said so
	}
	plan := x.planReverse()
	if _, err := x.applyPlan(ctx, plan, links); err != nil {
		return err
	}
	// This rollback may be given up, and the change undone before the next one.
	next, now, names := x.history, x.local.digestPasswords(), x.mapRoles(x.source.listRoles())
	next.Switched = next.Switched.rename(x.renamed)
	for r, rejection := range x.outcomes {
		if r.Role, r.Group = names.apply(r.Role), names.apply(r.Group); rejection == nil {
			next.Switched.take(r, now)
		}
	}
	return x.saveHistory(ctx, next)
}

// maxPasses allows for changes that affect other rights, as a new owner and a cascading REVOKE do.
const maxPasses = 3

// applyPlan changes the receiving side, refuses what still differs, and returns what that side then has.
func (x *rightsTransfer) applyPlan(ctx context.Context, plan rightsPlan, links []*link) (rights, error) {
	x.outcomes, x.renamed = map[right]*pgconn.PgError{}, roleMap{}
	failed, err := x.renameRoles(ctx, plan.renames)
	if err != nil {
		return nil, err
	}
	// Without the rename, the other changes would drop the role and create another.
	for _, old := range subtract(slices.Collect(maps.Keys(plan.renames)), slices.Collect(maps.Keys(x.renamed))) {
		plan.wanted = plan.wanted.rename(roleMap{plan.renames[old]: old})
	}
	present, isStale := plan.present, len(plan.renames) > 0
	for pass := 0; ; pass++ {
		if isStale {
			all, err := x.to.read(ctx)
			if err != nil {
				return nil, err
			}
			present = all.without(plan.isIgnored)
		}
		changes := slices.DeleteFunc(diffRights(plan.wanted, present), x.isSettled)
		if pass > 0 && !isStale || pass == maxPasses {
			x.refuseRemaining(changes, append(failed, plan.impossible...))
			return present, nil
		}
		if err := x.applyChanges(ctx, changes, links); err != nil {
			return nil, err
		}
		isStale = slices.ContainsFunc(changes, func(c rightChange) bool { return x.outcomes[c.right] == nil })
	}
}

func (x *rightsTransfer) renameRoles(ctx context.Context, names roleMap) (failed []string, err error) {
	for old, name := range names {
		err := x.runInTransaction(ctx, func() error {
			rejection, err := x.tryStatements(ctx,
				[]string{"ALTER ROLE " + quote.Identifier(old) + " RENAME TO " + quote.Identifier(name)})
			if rejection == nil {
				x.renamed[old] = name
			} else {
				failed = append(failed, "rename role "+old+" to "+name+" ("+rejection.Message+")")
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return failed, nil
}

func (x *rightsTransfer) applyChanges(ctx context.Context, changes []rightChange, links []*link) error {
	for r, name := range x.from.spellings {
		x.to.spellings[r] = cmp.Or(x.to.spellings[r], name)
	}
	for batch := range slices.Chunk(changes, maxLocks) {
		if err := x.runInTransaction(ctx, func() error { return x.applyBatch(ctx, batch) }); err != nil {
			return err
		}
		x.progress.beat()
	}
	for _, l := range links {
		isTouched := func(c rightChange) bool { return c.Object == l.database && x.to.isOfBlockedDatabase(c.right) }
		if x.isDryRun || !slices.ContainsFunc(changes, isTouched) {
			continue
		}
		if err := l.to.replaceUnblock(ctx, x.to.unblocks[l.database]); err != nil {
			return err
		}
	}
	return nil
}

func (x *rightsTransfer) applyBatch(ctx context.Context, changes []rightChange) (err error) {
	for _, c := range changes {
		format := x.to.formatChange
		if x.to.isOfBlockedDatabase(c.right) {
			format = x.to.planWhileBlocked
		}
		x.outcomes[c.right], err = x.tryStatements(ctx, format(c))
		if err != nil {
			return err
		}
	}
	return nil
}

func (x *rightsTransfer) runInTransaction(ctx context.Context, do func() error) error {
	if x.isDryRun {
		return do()
	}
	if err := x.to.exec(ctx, "BEGIN"); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	return x.to.exec(ctx, "COMMIT")
}

// tryStatements runs all of the statements or none, and the transaction goes on.
func (x *rightsTransfer) tryStatements(ctx context.Context, statements []string) (*pgconn.PgError, error) {
	// A syntax error would keep a savepoint in the same message from being set.
	if err := x.to.exec(ctx, "SAVEPOINT one"); err != nil {
		return nil, err
	}
	rejection, err := x.to.attempt(ctx, append(statements, "RELEASE one")...)
	if rejection == nil {
		return nil, err
	}
	return rejection, x.to.exec(ctx, "ROLLBACK TO one", "RELEASE one")
}

const (
	stateHasDependents = "2BP01"
	stateInvalidName   = "42602"
)

// isSettled reports whether a change is done although the catalog does not show it. A role that cannot be dropped has
// lost its login and its members, and the comparison of the schemas names what it still has.
func (x *rightsTransfer) isSettled(c rightChange) bool {
	rejection, isTried := x.outcomes[c.right]
	if rejection != nil {
		return c.Kind == kindRole && rejection.Code == stateHasDependents
	}
	return isTried && c.Kind == kindPassword && !x.to.showsPasswords
}

// refuseRemaining reports each difference once, although a copy compares the roles again for each database.
func (x *rightsTransfer) refuseRemaining(changes []rightChange, problems []string) {
	for _, c := range changes {
		rejection := cmp.Or(x.outcomes[c.right], &pgconn.PgError{Message: "the statement had no effect"})
		x.outcomes[c.right] = rejection
		if isUnknownParameter(c.right, rejection) {
			x.warnOfRights("the " + c.right.String() + " is left out, since " + x.to.name + " has no such parameter")
		} else {
			problems = append(problems, c.String()+" ("+rejection.Message+")")
		}
	}
	for i, problem := range problems {
		if i == maxNames {
			problem = fmt.Sprintf("make %d more changes to rights", len(problems)-i)
		} else if i > maxNames {
			break
		}
		o := Obstacle{What: "on " + x.to.name + ", pgrun cannot " + problem, Fix: advice.Say(x.adviseOnRights()),
			Ignore: "rights"}
		if x.IgnoresRights && !x.isReadOnly {
			x.warnOfRights("accepted by -e ignore=rights: " + o.What)
		} else {
			x.addObstacle(o)
		}
	}
}

func (t *task) adviseOnRights() string {
	if !t.IsReverse {
		return "change that on the source, or give the new cluster what it lacks; then run this again"
	}
	return "as the source's administrator, in a database that accepts connections, such as template1, make these " +
		"changes or let " + t.Source.User + " make them (CREATEROLE, CREATEDB, and from version 16 on ADMIN on the " +
		"roles); or undo them in the new cluster. A password that you set yourself stays on this list, since pgrun " +
		"cannot compare it"
}

// isUnknownParameter recognizes a parameter of another version or of a vendor. A missing role has the same SQLSTATE.
func isUnknownParameter(r right, rejection *pgconn.PgError) bool {
	parameter := r.Name
	if r.Class == classParameter {
		parameter = r.Object
	} else if r.Kind != kindSetting {
		return false
	}
	return (rejection.Code == stateUnknownObject || rejection.Code == stateInvalidName) && parameter != "role" &&
		strings.Contains(strings.ToLower(rejection.Message), parameter)
}

func (x *rightsTransfer) warnOfRights(what string) {
	if !slices.Contains(x.reply.Warnings, what) {
		x.warn(what)
	}
}
