package imports

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/runner"
)

// checkImport is the first play of import.yml.
func (p *participant) checkImport(ctx context.Context) error {
	if p.plan == nil || p.isIn(importstate.Undone) {
		return p.checkSource(ctx)
	}
	if !p.isLeader {
		return nil
	}
	if p.run.given.isRehearsal {
		return p.plan.Refuse("cannot rehearse while an import is open")
	}
	if !p.isIn(importstate.Following) {
		return p.plan.Refuse("the import is past its copy")
	}
	if err := p.refuseOtherImport(); err != nil {
		return err
	}
	p.run.isChecked, p.run.hasWork = true, !p.plan.IsCopied || p.run.given.recopies
	if p.plan.IsCopied {
		reply, err := p.runCheck(ctx, p.newRequest(importer.CheckStep, forward))
		if err != nil {
			return err
		}
		p.run.hasWork = p.run.hasWork || reply.HasNewTables
	}
	if !p.run.hasWork {
		return nil
	}
	p.Plan(0, "the copy from %s goes on, and is verified", p.plan.Source)
	return procedure.WouldChange(ctx, p.Target, "the import")
}

func (p *participant) runCheck(ctx context.Context, request importer.Request) (importer.Reply, error) {
	reply, err := p.runReadOnly(ctx, request)
	if err != nil {
		return reply, err
	}
	return reply, p.announce(reply)
}

func (p *participant) refuseOtherImport() error {
	given, open, excluded := p.run.given, p.plan.Source, p.plan.Excluded
	if given.excludeSchemas.contradicts(excluded.Schemas) || given.excludeExtensions.contradicts(excluded.Extensions) {
		return runner.Refusing("the open import leaves out other schemas or extensions").
			Next("to change them, run `pgrun import-undo.yml`").Next("then begin again with -e from")
	}
	isSame := given.source == nil || given.source.User == open.User && slices.Equal(given.source.Hosts, open.Hosts) &&
		slices.Equal(given.source.Ports, open.Ports)
	if isSame && !given.databases.contradicts(p.plan.Databases) {
		return nil
	}
	return runner.Refusing("%s already imports %s from %s@%s", p.Cluster, strings.Join(p.plan.Databases, ", "), open.User,
		open).Next("leave out -e from and -e databases").
		Next("or, before you begin another import, run `pgrun import-undo.yml`")
}

// draftPlan returns the plan of a new import. After a rollback, the variables default to the earlier ones.
func (p *participant) draftPlan() (*importstate.Plan, error) {
	given := p.run.given
	plan := &importstate.Plan{Phase: importstate.Following, ID: rand.Text(), Databases: given.databases.sorted(),
		Keyless: given.keyless}
	plan.Excluded.Schemas, plan.Excluded.Extensions = given.excludeSchemas.sorted(), given.excludeExtensions.sorted()
	plan.Accepted = given.accepted.sorted()
	plan.Replace(p.plan)
	if given.source != nil {
		plan.Source = *given.source
		return plan, nil
	}
	if p.plan == nil {
		return nil, runner.Refusing("no import has begun in %s", p.Cluster).
			Next("name the source: -e from=postgresql://ROLE@HOST:PORT")
	}
	plan.Source, plan.Keyless = p.plan.Source, cmp.Or(plan.Keyless, p.plan.Keyless)
	if plan.Accepted = p.listAccepted(); len(plan.Databases) == 0 {
		plan.Databases = p.plan.Databases
	}
	if len(plan.Excluded.Schemas)+len(plan.Excluded.Extensions) == 0 {
		plan.Excluded.Schemas, plan.Excluded.Extensions = p.plan.Excluded.Schemas, p.plan.Excluded.Extensions
	}
	return plan, nil
}

// runPreflight includes the rehearsal on the leader. Check mode may not start its scratch server.
func (p *participant) runPreflight(ctx context.Context, request importer.Request) (reply importer.Reply, err error) {
	if !p.isLeader || p.Check {
		reply, err = p.runReadOnly(ctx, request)
		reply.Notes = append(reply.Notes, "the import is first rehearsed on a scratch server, which finds more than "+
			"--check does; -e rehearse=true without --check runs only the rehearsal")
		return reply, err
	}
	request.Operation = importer.Rehearse
	rehearse := func(ctx context.Context, h modules.Host) (err error) {
		reply, err = p.execute(ctx, h, request)
		return err
	}
	// Gauge: the operation's own.
	err = p.Ensure(ctx, modules.Always("rehearse the import",
		modules.Change{Summary: "on a scratch server", Waits: true, Deadline: gauge.Deadline, Apply: rehearse,
			Label: modules.VerbWait.Of("for the import's rehearsal on a scratch server")}))
	return reply, err
}

// checkSource runs on each member, since any of them may become the subscriber.
func (p *participant) checkSource(ctx context.Context) (err error) {
	if len(p.LeftOut) > 0 {
		return runner.Refusing("%s", p.ExplainLeftOut(p.LeftOut...)).Because("every host must close its ports").
			Next("to find what must be repaired first, run `pgrun status`")
	}
	earlier := p.plan
	p.plan, err = p.draftPlan()
	if err != nil {
		return err
	}
	request := p.newRequest(importer.Preflight, forward)
	if earlier != nil {
		request.Replaces = earlier.Databases
	}
	reply, err := p.runPreflight(ctx, request)
	if err != nil {
		return err
	}
	missing, err := p.findMissingFiles(ctx, reply.Databases)
	if err != nil {
		return err
	}
	reply.Obstacles, p.plan.Databases = append(reply.Obstacles, missing...), nil
	if !p.isLeader {
		p.run.lacks = p.refuseObstacles(reply)
		return nil
	}
	// The plan is stored only if the operator has accepted each failed object.
	p.plan.LeftOut, p.plan.Excluded.Objects = reply.LeftOut, reply.FailedObjects
	for _, d := range reply.Databases {
		p.plan.Databases = append(p.plan.Databases, d.Name)
	}
	if err := p.addPatroniRisk(ctx, &reply); err != nil {
		return err
	}
	if earlier != nil {
		p.addDeletion(&reply)
	}
	if err := p.announce(reply); err != nil {
		return err
	}
	p.run.newPlan, p.run.isChecked, p.run.hasWork = p.plan, true, true
	p.Plan(0, "%s closes its ports, and follows %s. Each database there gets a publication, a slot and the schema %s",
		p.Cluster, p.plan.Source, importer.Forward)
	return nil
}

// checkReplica refuses what a replica's check has found. In the same play, that would cut the leader's list short.
func (i Import) checkReplica(ctx context.Context, t *runner.Target) error {
	if i.Run.newPlan == nil {
		return i.Run.lacks
	}
	if i.Run.given.isRehearsal && !t.Check {
		t.EndRun()
		t.Report("the rehearsal has passed, and has changed neither the source nor the cluster", 0)
	}
	return procedure.WouldChange(ctx, t, "the import")
}

func (p *participant) addDeletion(reply *importer.Reply) {
	const what = "the copy of the earlier import is deleted, with any rows that were not replicated to the source"
	reply.Notes = append(reply.Notes, what)
	if !p.Check && !p.run.given.isRehearsal && !p.run.given.hasConsent {
		reply.Obstacles = append(reply.Obstacles, importer.Obstacle{What: what, Fix: advice.Say("add -e consent=" +
			p.Cluster)})
	}
}

func (p *participant) addPatroniRisk(ctx context.Context, reply *importer.Reply) error {
	if !reply.HasPatroni {
		return nil
	}
	isManaged, err := isSourceManaged(ctx, p.Target, p.plan.Source)
	if err != nil {
		return err
	}
	if isManaged {
		reply.Notes = append(reply.Notes, "the source's Patroni restarts each replica once, to copy the slots")
		return nil
	}
	var slots []string
	for _, name := range p.plan.Databases {
		slots = append(slots, fmt.Sprintf("%s: {type: logical, plugin: pgoutput, database: %q}",
			importer.SlotName(importer.Forward, name), name))
	}
	reply.Obstacles = append(reply.Obstacles, importer.Obstacle{Ignore: ignorePatroni,
		What: "the source runs under a Patroni outside this inventory, which drops slots that it does not know",
		Fix: advice.Say("with patronictl edit-config, add ignore_slots: [{type: logical, plugin: pgoutput}], and confirm " +
			"that with " +
			"-e ignore=patroni. To survive a failover of the source, add this once the copy has begun, and remove it " +
			"before the switchover: " +
			"slots: {" + strings.Join(slots, ", ") + "}")})
	return nil
}

// findMissingFiles returns the extensions, libraries, dictionaries and locales that this host lacks.
func (p *participant) findMissingFiles(ctx context.Context, all []importer.Database,
) (list []importer.Obstacle, err error) {
	var needs census.Census
	for _, d := range all {
		one := census.Database{Name: d.Name}
		if len(d.Content) == 0 {
			continue
		}
		if err := json.Unmarshal(d.Content, &one.Content); err != nil {
			return nil, err
		}
		one.Extensions = slices.DeleteFunc(one.Extensions,
			func(e census.Extension) bool { return p.plan.Excluded.HasExtension(e.Name) })
		needs.Databases = append(needs.Databases, one)
		for _, locale := range locales.Needed(d.Locales...) {
			has, err := locales.Has(ctx, p, locale)
			if err != nil {
				return nil, err
			}
			if !has && d.Name != "postgres" {
				list = append(list, importer.Obstacle{What: "the database " + d.Name + " needs the locale " + locale,
					Fix: advice.Format("to generate the locale, set it for a database in postgres.databases, and run `pgrun " +
						"site.yml`")})
			}
		}
	}
	missing, err := needs.MissingFiles(ctx, p, member.Major(p.View))
	for _, what := range missing {
		list = append(list, importer.Obstacle{What: what, Fix: advice.Format("after a change of the inventory, run `pgrun " +
			"site.yml`; " +
			"or leave out what you do not need with -e exclude_extensions and -e exclude_schemas")})
	}
	return list, err
}

// beginImport opens the procedure, and has the ports closed.
func (p *participant) beginImport(ctx context.Context) error {
	switch keyless := p.run.given.keyless; {
	case !p.run.isChecked:
		return errLeaderChanged
	case p.run.newPlan != nil:
		p.plan = p.run.newPlan
	case keyless != "" && keyless != p.plan.Keyless, len(p.listAccepted()) > len(p.plan.Accepted):
		p.plan.Keyless, p.plan.Accepted = cmp.Or(keyless, p.plan.Keyless), p.listAccepted()
	case p.plan.IsCopied:
		return nil
	}
	if err := p.savePlan(ctx); err != nil {
		return err
	}
	return p.Ensure(ctx, procedure.Do("close the cluster to clients", func(ctx context.Context, h modules.Host) error {
		return setClosed(ctx, h, p.Target, p.imp.Member, true)
	}))
}

// copySource copies and verifies the databases.
func (p *participant) copySource(ctx context.Context) error {
	if !p.run.isChecked || !p.isIn(importstate.Following) {
		return errLeaderChanged
	}
	if err := p.removeReverse(ctx); err != nil {
		return err
	}
	if p.plan.IsCopied {
		_, err := p.runCopy(ctx, p.newRequest(importer.Copy, forward))
		return err
	}
	if err := p.performAs(ctx, "publications on the source", modules.VerbCreate.Of("the publications on the source"),
		importer.Publish, forward); err != nil {
		return err
	}
	if err := keepSourceSlots(ctx, p.Target, p.plan); err != nil {
		return err
	}
	reply, err := p.runCopy(ctx, p.newRequest(importer.Copy, forward))
	if err != nil {
		return err
	}
	// A leader that the source has had meanwhile drops the slots of its table copies.
	if err := keepSourceSlots(ctx, p.Target, p.plan); err != nil {
		return err
	}
	if err := p.imp.OwnObjects(ctx, p.Target); err != nil {
		return err
	}
	p.plan.IsCopied = true
	if err := p.savePlan(ctx); err != nil {
		return err
	}
	p.Measured(p.plan.Describe(), map[string]int64{"copy_ms": reply.CopyTime.Milliseconds()})
	return nil
}
