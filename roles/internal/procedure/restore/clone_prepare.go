package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/clonesource"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/state/clonestate"
	"github.com/pgrun/pgrun/runner"
)

// cloneCopy makes the copy on the leader, while the cluster stays up. Its server is inert.
type cloneCopy struct {
	*cloneJob
	result      clonestate.State
	keptServers []string // foreign servers that stay reachable
}

// prepareClone makes the copy. Its units read through the run's tunnel, so they are stopped and never joined.
func (c *cloneJob) prepareClone(ctx context.Context) error {
	if restorekit.FindLeader(ctx, c, c.View) != c.Host.Name {
		return c.Ensure(ctx, c.removeMarkers()...)
	}
	if err := c.Ensure(ctx, c.stopUnitsStep(), removeMarker(c.markerPath(clonedMarker))); err != nil {
		return err
	}
	var mark string
	if err := c.server.Query(ctx, c, "postgres", readCloneMark, nil, &mark); err != nil {
		return err
	}
	c.isFirstClone = mark == ""
	p := &cloneCopy{
		cloneJob: c, keptServers: listKept(c.View),
		result: clonestate.State{Host: c.Host.Name, From: c.source, Target: c.target.text, Began: time.Now()},
	}
	err := runInOrder(ctx, c.chooseSourceBackup, p.recoverCopy, p.generateLocales, func(ctx context.Context) error {
		return c.Ensure(ctx,
			procedure.Step("subscriptions, jobs and passwords are turned off",
				modules.Verb("disable").Of("subscriptions, jobs, foreign servers and passwords in the copy"), p.detachFromSource),
			procedure.Step("new system identifier", modules.Verb("assign").Of("a new system identifier to the copy"),
				p.renewIdentifier),
			procedure.Step("census of the copy", modules.Verb("inspect").Of("the databases of the copy"), p.completeCopy))
	})
	if err != nil {
		_ = c.Ensure(context.WithoutCancel(ctx), c.stopUnitsStep()) // or the next run stops them
	}
	if ctx.Err() != nil {
		c.Warn("the clone's copy ends with this run: the same command continues it")
	}
	return err
}

// sourceMarker identifies what a clone's copy is of.
const sourceMarker = "source"

// resumeClone keeps the copy and the replay of an earlier run. Otherwise the clone starts over from the backup, and
// pgBackRest keeps only the files that are unchanged.
func (p *cloneCopy) resumeClone(ctx context.Context) error {
	// After a restore of the source, the copy may have replayed past the start of the new timeline.
	system := p.stanza.Current(p.from.Database.Repository)
	source := fmt.Sprintln(p.source, system, wal.TimelineOf(p.stanza.NewestSegmentOf(system)), p.archives, p.target.text)
	from, err := p.findResumable(ctx, source)
	if err != nil {
		return err
	}
	if from != nil {
		err := p.target.refuseGap(ctx, p, p.repoClient(), p.stanza, *from)
		if !runner.IsRefused(err) {
			p.from = *from
			return err
		}
	}
	return p.Ensure(ctx, append(p.removeMarkers(), p.setMarker(sourceMarker, source))...)
}

// findResumable returns the backup of a complete copy of that source, or nil. A copy that has left recovery does not
// count, so that nothing half detached is trusted.
func (p *cloneCopy) findResumable(ctx context.Context, source string) (*repo.Backup, error) {
	if earlier, err := modules.ReadText(ctx, p, p.markerPath(sourceMarker)); earlier != source {
		return nil, err
	}
	if signal, err := modules.Lookup(ctx, p, p.restoredDir()+"/recovery.signal"); signal == nil {
		return nil, err
	}
	label, err := modules.ReadText(ctx, p, p.markerPath("copied"))
	if i := slices.IndexFunc(p.stanza.Backups, func(b repo.Backup) bool { return b.Label == label }); i >= 0 {
		return &p.stanza.Backups[i], nil
	}
	return nil, err
}

// Gauge: the copy, and then the replay.
func (p *cloneCopy) recoverCopy(ctx context.Context) error {
	if err := p.Ensure(ctx, program.Install()); err != nil {
		return err
	}
	if err := runInOrder(ctx, p.resumeClone, p.copyBackup); err != nil {
		return err
	}
	label := modules.Verb("replace").Of("the source's configuration in the copy")
	if err := p.Ensure(ctx, procedure.Step("the clone's configuration", label, p.configureRecovery)); err != nil {
		return err
	}
	if p.target.kind != "default" {
		if err := p.replayToTarget(ctx); err != nil {
			return err
		}
	}
	start := procedure.Step("server on the copy", modules.VerbStart.Of("PostgreSQL on the copy"), p.promoteCopy)
	return p.Ensure(ctx, start, modules.Always("end of the recovery", modules.Change{
		Label:   modules.VerbWait.Of("for the recovery to reach " + p.target.text),
		Summary: p.target.text, Waits: true, Deadline: gauge.Deadline, Apply: p.awaitCopy,
	}))
}

const autoConf = "/postgresql.auto.conf"

// configureRecovery replaces the source's configuration before any server reads it. It may name the source's archive,
// files that this host lacks, or more memory than this host has.
func (p *cloneCopy) configureRecovery(ctx context.Context, h modules.Host) error {
	for _, name := range []string{"/postgresql.conf", "/postgresql.base.conf", "/pg_hba.conf", "/pg_ident.conf"} {
		if err := p.copyOwnFile(ctx, h, name); err != nil {
			return err
		}
		if err := h.Remove(ctx, p.restoredDir()+name+".backup"); err != nil {
			return err
		}
	}
	if err := h.Remove(ctx, p.restoredDir()+"/patroni.dynamic.json"); err != nil {
		return err
	}
	text, err := modules.ReadText(ctx, h, p.restoredDir()+autoConf)
	if err != nil {
		return err
	}
	if err := p.writeIntoCopy(ctx, h, autoConf, keepRecoverySettings(text)); err != nil {
		return err
	}
	control, err := p.readControlData(ctx, h, p.restoredDir())
	if err != nil {
		return err
	}
	// Without hot_standby, only the source's prepared transactions and replication origins need room.
	origins := "max_replication_slots"
	if p.server.Major >= 18 {
		origins = "max_active_replication_origins"
	}
	p.overrides = smallSettings()
	p.overrides["max_prepared_transactions"] = strconv.Itoa(max(control.Settings["max_prepared_transactions"], 100))
	p.overrides[origins] = "1000"
	return nil
}

// smallSettings spare the clone's host, which may be much smaller than the source's.
func smallSettings() inert.Settings {
	return inert.Settings{"autovacuum": "off"}
}

// keepRecoverySettings returns the lines that pgBackRest has added to postgresql.auto.conf.
func keepRecoverySettings(text string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "restore_command") || strings.HasPrefix(line, "recovery_target") {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

func (p *cloneCopy) copyOwnFile(ctx context.Context, h modules.Host, name string) error {
	text, err := modules.ReadText(ctx, h, p.server.Data+name)
	if err != nil {
		return err
	}
	return p.writeIntoCopy(ctx, h, name, text)
}

func (j *job) writeIntoCopy(ctx context.Context, h modules.Host, name, text string) error {
	private := modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o600}
	return h.WriteFile(ctx, modules.Content{Path: j.restoredDir() + name, Data: []byte(text), Attributes: private})
}

func (p *cloneCopy) promoteCopy(ctx context.Context, h modules.Host) error {
	if p.target.kind == "default" {
		// PostgreSQL would take a gap for the end of the archive, and WAL may have expired during the copy.
		if err := p.target.refuseGap(walindex.Afresh(ctx), h, p.repoClient(), p.stanza, p.from); err != nil {
			return err
		}
		last, err := repo.LastArchived(ctx, h, p.repoClient())
		if err != nil {
			return err
		}
		p.result.Notes = append(p.result.Notes,
			"when the recovery began, the newest WAL in the archive was from "+last.UTC().Format(time.RFC3339))
	}
	if err := p.writeReplayExtent(ctx, h, p.findReplayEnd(ctx, h)); err != nil {
		return err
	}
	return p.launchServer(ctx, h)
}

func (p *cloneCopy) launchServer(ctx context.Context, h modules.Host) error {
	return explainCopyServer(ctx, h, p.startIsolated(ctx, h, p.restoredDir(), p.promotionSettings()))
}

// startCopy starts or restarts the copy's server, and waits until it accepts writes.
func (p *cloneCopy) startCopy(ctx context.Context, h modules.Host) error {
	return applyInOrder(ctx, h, p.launchServer, p.awaitCopy)
}

// Gauge: the replay.
func (p *cloneCopy) awaitCopy(ctx context.Context, h modules.Host) error {
	ready := func(ctx context.Context, r modules.Reader) (string, error) {
		unit, err := r.Unit(ctx, restorekit.RecoveryUnit+".service")
		if err != nil {
			return "", err
		}
		if !unit.Running() {
			return "", modules.Hopeless(errors.New("the server of the copy has exited"))
		}
		// No query, since no database may open before its locale is generated.
		argv := []string{p.server.Bin + "/pg_isready", "-h", p.restoredDir(), "-p", strconv.Itoa(p.server.Port)}
		if _, err := r.Query(ctx, modules.Command{Argv: argv, User: pgusers.Superuser}); err != nil {
			return "it is replaying WAL", nil
		}
		return "", nil
	}
	return explainCopyServer(ctx, h, modules.Wait(ctx, h, modules.Until{
		Name: "the copy accepts writes", Deadline: gauge.Standstill, Met: ready,
		Failed: restorekit.NewGauge(p.server.Bin, p.restoredDir()).ReportReplay,
	}))
}

func explainCopyServer(ctx context.Context, h modules.Host, err error) error {
	return modules.Hint(journald.WithQuote(ctx, h, restorekit.RecoveryUnit, err),
		"the cluster has not been touched; run this again")
}

// missingLocale matches the error of a database that does not open.
var missingLocale = regexp.MustCompile(`LC_(?:COLLATE|CTYPE)\W+([\w.@-]+)`)

// generateLocales takes several rounds: the databases can be listed only once the database postgres has its locales.
func (p *cloneCopy) generateLocales(ctx context.Context) error {
	server := p.serverIn(p.restoredDir())
	for range 3 {
		use, _ := pgserver.ReadLocaleUse(ctx, p, server) // the next step reports a server that does not respond
		p.result.Locales = use.Names()
		if use.Shut {
			_, err := server.Read(ctx, p, "postgres", "SELECT;", nil)
			found := missingLocale.FindStringSubmatch(fmt.Sprint(err))
			if found == nil {
				return err
			}
			p.result.Locales = found[1:]
		} else if len(pgserver.UnseenLocales(ctx, p, server, p.result.Locales)) == 0 {
			return nil
		}
		if err := (locales.Wanted{Used: p.result.Locales}).Ensure(ctx, p.Target); err != nil {
			return err
		}
		label := modules.VerbRestart.Of("PostgreSQL on the copy").Because("new locales were generated")
		if err := p.Ensure(ctx, procedure.Step("the copy restarts with its locales", label, p.startCopy)); err != nil {
			return err
		}
	}
	return nil
}

// renewIdentifier makes the copy a cluster of its own. The source's repository then rejects its WAL, and in the clone's
// repository each refresh gets a separate archive, although it reuses timeline numbers.
func (p *cloneCopy) renewIdentifier(ctx context.Context, h modules.Host) error {
	if err := p.stopCopy(ctx, h); err != nil {
		return err
	}
	for _, argv := range [][]string{
		program.Argv(clonesource.NewIdentifier(), p.restoredDir()), {p.server.Bin + "/pg_resetwal", p.restoredDir()},
	} {
		command := modules.Command{Argv: argv, User: pgusers.Superuser, Deadline: gauge.Standstill}
		if _, err := h.Exec(ctx, command); err != nil {
			return err
		}
	}
	return p.copyOwnFile(ctx, h, autoConf)
}

func (p *cloneCopy) stopCopy(ctx context.Context, h modules.Host) error {
	if err := p.stopUnits(ctx, h); err != nil {
		return err
	}
	return p.checkCleanShutdown(ctx, h, p.restoredDir())
}

// completeCopy starts the copy with the clone's own limits, and inspects it. That start also writes the limits to
// pg_control, from where Patroni would otherwise take the source's.
func (p *cloneCopy) completeCopy(ctx context.Context, h modules.Host) error {
	p.overrides = smallSettings()
	finalize := func(ctx context.Context, h modules.Host) error { return p.finalizeData(ctx, h, p.restoredDir()) }
	if err := applyInOrder(ctx, h, p.startCopy, p.verifyDetached, finalize, p.stopCopy); err != nil {
		return err
	}
	links, err := storage.TablespaceLinks(ctx, h, p.restoredDir())
	if err != nil {
		return err
	}
	for _, link := range links {
		p.result.Locations = append(p.result.Locations, livePath(link.Target))
	}
	if p.result.System, err = p.systemIn(ctx, h, p.restoredDir()); err != nil {
		return err
	}
	text, err := json.Marshal(p.result)
	if err != nil {
		return err
	}
	return p.writeMarker(ctx, h, clonedMarker, string(text))
}
