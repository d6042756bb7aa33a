// Package imports has the actions of import.yml, import-switchover.yml and import-undo.yml. They decide the phases;
// package importer does the work in the databases. See docs/import.md.
package imports

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd/journal"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Import holds what an import needs from the patroni section.
type Import struct {
	maintenance.Work
	// OwnObjects creates the roles and functions that pgrun and PgBouncer need to log in.
	OwnObjects func(context.Context, *runner.Target) error
	Run        *Run
}

// Run is the state that a host keeps between plays.
type Run struct {
	given       variables
	lacks       error             // what is in the way on this replica
	newPlan     *importstate.Plan // a new import that has passed its checks
	isChecked   bool              // the next step has passed its checks on this host
	warned      []string          // what this run has shown already
	revision    int64             // of the procedure state on which that step was decided
	hasWork     bool
	hasRollback bool
	blockedAt   time.Time // when clients lost their server
}

// The values of -e ignore that this package looks at.
const (
	ignoreSchema  = "schema"
	ignoreRights  = "rights"
	ignoreRows    = "rows"
	ignoreSource  = "source"
	ignorePatroni = "patroni"
)

// variables are the -e variables of the three playbooks. Package override reads -e ignore.
type variables struct {
	source                                       *importer.Source // nil without -e from
	databases, excludeSchemas, excludeExtensions nameList
	accepted                                     nameList
	keyless                                      string
	isRehearsal, recopies, finishes, hasConsent  bool
}

func parseVariables(given map[string]string) (variables, error) {
	v := variables{
		databases: nameList(given["databases"]), keyless: given["keyless"], accepted: nameList(given["accept"]),
		excludeSchemas: nameList(given["exclude_schemas"]), excludeExtensions: nameList(given["exclude_extensions"]),
		isRehearsal: given["rehearse"] != "", hasConsent: given["consent"] != "",
		recopies: given["recopy"] == "true", finishes: given["finish"] == "true",
	}
	if given["from"] == "" {
		return v, nil
	}
	source, err := importer.ParseSource(given["from"])
	v.source = &source
	return v, err
}

// nameList is names joined by commas, or "" if the variable is not given.
type nameList string

func (l nameList) sorted() []string {
	return slices.Sorted(strings.FieldsFuncSeq(string(l), func(r rune) bool { return r == ',' }))
}

func (l nameList) contradicts(stored []string) bool {
	return l != "" && !slices.Equal(l.sorted(), slices.Sorted(slices.Values(stored)))
}

// newChoice returns a variable whose value is some of the choices, joined by commas.
func newChoice(name, what string, choices ...string) runner.Variable {
	valid := func(_ *runner.View, value string) error {
		for word := range strings.SplitSeq(value, ",") {
			if !slices.Contains(choices, word) {
				return fmt.Errorf("%.40q is not one of %s", word, strings.Join(choices, ", "))
			}
		}
		return nil
	}
	return runner.Variable{Name: name, What: what, Form: strings.Join(choices, "|"), Valid: valid}
}

// Actions returns the actions of the three playbooks, but for that of the ports.
func (i Import) Actions() []runner.Action {
	const risks = "the risks to accept, as a refusal names them"
	keyless := newChoice("keyless", "for tables without a key: REPLICA IDENTITY FULL, or a copy during the outage",
		"full", "copy")
	recopy := newChoice("recopy", "true, to copy the tables again whose checksums differ", "true", "false")
	accept := runner.Variable{Name: "accept", Form: "NAMES",
		What: "the objects that may differ or stay behind, as a refusal names them"}
	ifNew := runner.OptionalConsent()
	ifNew.When, ifNew.Unless = "from", "rehearse"
	return []runner.Action{
		{Name: importstate.Check, Unanimous: true, Do: i.newAction((*participant).checkImport), Takes: []runner.Variable{
			{Name: "from", Form: "URI", What: "the source, as postgresql://ROLE@HOST:PORT", Valid: validSource},
			{Name: "databases", Form: "NAMES", What: "the databases to import, with commas; by default all"},
			{Name: "exclude_schemas", Form: "NAMES", What: "the schemas to leave out, with commas"},
			{Name: "exclude_extensions", Form: "NAMES", What: "the extensions to leave out, with commas"},
			newChoice("rehearse", "true, to only try the import on a scratch server", "true"),
			keyless, recopy, accept, ifNew,
			newChoice("ignore", risks, "passwords", "jobs", "mappings", "publications", "disk", ignorePatroni, ignoreSchema,
				ignoreRights, importer.IgnoreObjects, importer.IgnoreSamples),
		}},
		{Name: importstate.Members, Unanimous: true, Do: i.checkReplica},
		{Name: importstate.Begin, Do: i.newAction(unlessCheck(onLeader((*participant).beginImport)))},
		{Name: importstate.Copy, Do: i.newAction(unlessCheck(onLeader((*participant).copySource)))},
		{Name: importstate.Switchable, Unanimous: true, Do: i.newAction(onLeader((*participant).checkSwitchover)),
			Takes: []runner.Variable{
				newChoice("finish", "true, to end reverse replication after the switchover", "true", "false"), keyless, recopy,
				accept, newChoice("ignore", risks, ignoreSchema, "passwords", "databases", importer.IgnoreRollback, ignoreSource,
					ignoreRights, importer.IgnoreWrites),
				runner.Consent(),
			}},
		{Name: importstate.Switch, Do: i.newAction(unlessCheck(onLeader((*participant).switchClients)))},
		{Name: importstate.Undoable, Unanimous: true, Do: i.newAction(onLeader((*participant).checkUndo)),
			Takes: []runner.Variable{
				keyless, recopy, accept, newChoice("ignore", risks, ignoreSchema, "databases", ignoreRows, ignoreSource,
					ignoreRights, importer.IgnoreChecksums, importer.IgnoreWrites),
				runner.Consent(),
			}},
		{Name: importstate.Undo, Do: i.newAction(unlessCheck((*participant).undoImport))},
		{Name: importstate.Clean, Do: i.newAction(unlessCheck(onLeader((*participant).cleanUp)))},
	}
}

func validSource(v *runner.View, uri string) error {
	source, err := importer.ParseSource(uri)
	if err != nil {
		return err
	}
	if cluster.Replicates(v) {
		return errors.New("a standby cluster and its source cannot import: add the standby cluster afterwards")
	}
	isSource := func(p runner.Peer) bool { return slices.Contains(source.Hosts, p.Address.String()) }
	port := strconv.Itoa(runner.Section[*postgres.Role](v).Port)
	if slices.ContainsFunc(v.Group("postgres"), isSource) && slices.Contains(source.Ports, port) {
		return fmt.Errorf("is a member of %s itself: run the playbook on the new cluster", v.Cluster)
	}
	if source.User != pgusers.Superuser && !slices.ContainsFunc(runner.Section[*postgres.Role](v).Roles,
		func(r postgres.DatabaseRole) bool { return r.Name == source.User }) {
		return fmt.Errorf("the password of %q is unknown: add that role to postgres.roles, with its password on the "+
			"source", source.User)
	}
	return nil
}

// participant is a host that runs an action.
type participant struct {
	*runner.Target
	imp      Import
	run      *Run
	plan     *importstate.Plan // nil if no import is open
	isLeader bool
}

type participantStep func(*participant, context.Context) error

func (i Import) newAction(do participantStep) func(context.Context, *runner.Target) error {
	return func(ctx context.Context, t *runner.Target) (err error) {
		if i.Run.given, err = parseVariables(t.Given); err != nil {
			return err
		}
		open, err := journal.Read(ctx, t, t.View)
		if err != nil {
			return fmt.Errorf("cannot read the procedure state in etcd, which site.yml sets up: %w", err)
		}
		if open != nil && open.Procedure != importstate.Name {
			return runner.Refusing("%s is unfinished", open.Procedure).Because("%s", open.What).
				Next("complete that procedure first")
		}
		p := &participant{Target: t, imp: i, run: i.Run}
		p.plan, err = importstate.Decode(open)
		if err != nil {
			return err
		}
		leader, err := findLeader(ctx, t)
		if err != nil {
			return err
		}
		p.isLeader = leader == t.Host.Name
		err = do(p, ctx)
		p.run.revision = p.plan.Revision()
		return err
	}
}

// findLeader also works on a member whose own Patroni is down.
func findLeader(ctx context.Context, t *runner.Target) (string, error) {
	for _, peer := range append([]runner.Peer{t.Host}, t.Group("postgres")...) {
		if slices.Contains(t.LeftOut, peer.Name) {
			continue
		}
		if c, _ := rest.Of(peer).Cluster(ctx, t); c.Leader() != "" && !slices.Contains(t.LeftOut, c.Leader()) {
			return c.Leader(), nil
		}
	}
	return "", runner.Refusing("%s has no leader that this run can reach", t.Cluster).
		Next("run this again once the cluster has a leader").Next("to check for one, run `pgrun status`")
}

var errLeaderChanged = errors.New("the leader has changed during this run: run it again")

func onLeader(do participantStep) participantStep {
	return func(p *participant, ctx context.Context) error {
		if !p.isLeader {
			return nil
		}
		return do(p, ctx)
	}
}

// unlessCheck is for the plays after the one that shows the plan. Each reads the procedure state again, and goes on
// only if that is still the one which the plan was made for.
func unlessCheck(do participantStep) participantStep {
	return func(p *participant, ctx context.Context) error {
		if p.Check {
			return nil
		}
		if p.run.isChecked && p.plan.Revision() != p.run.revision {
			return runner.Refusing("another run has changed the import of %s since this run made its plan", p.Cluster).
				Next("to see the state of the import, run `pgrun status`").Next("run this again if it is still needed")
		}
		return do(p, ctx)
	}
}

// isIn reports whether an import is open, and in one of the phases.
func (p *participant) isIn(phases ...importstate.Phase) bool {
	return p.plan != nil && slices.Contains(phases, p.plan.Phase)
}

func ignoring(value string) override.Option { return override.Option{Variable: "ignore", Value: value} }

func (p *participant) ignores(value string) bool { return ignoring(value).IsGiven(p.Observer) }

// listAccepted returns the values of -e accept of this run and of earlier ones.
func (p *participant) listAccepted() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.plan.Accepted, p.run.given.accepted.sorted()))))
}

// savePlan stores the plan as a step. It fails if another run has changed the state.
func (p *participant) savePlan(ctx context.Context) error { return p.enterPhase(ctx, p.plan.Phase) }

func (p *participant) enterPhase(ctx context.Context, phase importstate.Phase) error {
	return p.Ensure(ctx, procedure.SaveState("procedure state: "+string(phase),
		func(ctx context.Context, h modules.Host) error { return p.plan.Enter(ctx, h, p.Observer, phase) }))
}
