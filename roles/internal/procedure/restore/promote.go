package restore

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/slotgap"
	"github.com/pgrun/pgrun/roles/postgres"
)

// promotingMarker records that a server was started which begins a new timeline, whether or not a run follows it.
const promotingMarker = "promoting"

const readInRecovery = "SELECT pg_catalog.to_json(pg_catalog.pg_is_in_recovery());\n"

// promoteRestored starts a new timeline on the restored data. If the cluster had no leader, or is another one, this is
// where all WAL is replayed.
//
// Gauge: the replay.
func (j *job) promoteRestored(ctx context.Context) error {
	data := j.restoredDir()
	await := func(ctx context.Context, h modules.Host) error {
		err := modules.Wait(ctx, h, j.waitRecoveryEnd(data))
		if errors.Is(ctx.Err(), context.Canceled) {
			j.Warn("the replay of WAL goes on, and the members stay stopped; %s", joinAdvice)
		}
		return err
	}
	return j.Ensure(ctx,
		j.unlessMarked("promoted", "server on the restored data", modules.Change{
			Label:   modules.VerbStart.Of("PostgreSQL on the restored data, in " + restorekit.RecoveryUnit),
			Summary: "it runs in " + restorekit.RecoveryUnit, Deadline: gauge.Deadline, Apply: j.launchPromotion,
		}),
		j.unlessMarked("promoted", "the last WAL is replayed", modules.Change{
			Label:   modules.VerbWait.Of("for the recovery to reach " + j.target.text),
			Summary: "up to " + j.target.text, Waits: true, Deadline: gauge.Deadline, Apply: await,
		}),
		j.endOfRecovery(func(ctx context.Context, h modules.Host) error { return j.completeRecovery(ctx, h, data) }))
}

// launchPromotion leaves a server running that an earlier run has started for this.
func (j *job) launchPromotion(ctx context.Context, h modules.Host) error {
	hasBegun, err := j.hasMarker(ctx, h, promotingMarker)
	if err != nil {
		return err
	}
	unit, err := h.Unit(ctx, restorekit.RecoveryUnit)
	if err != nil {
		return err
	}
	settings, err := j.reachableRepoSettings(ctx, h)
	if err != nil {
		return err
	}
	if hasBegun && unit.Running() && settings == nil { // otherwise it may wait for a repository that is lost
		return nil
	}
	if err := j.stopUnits(ctx, h); err != nil {
		return err
	}
	if err := j.writeReplayExtent(ctx, h, j.findReplayEnd(ctx, h)); err != nil {
		return err
	}
	if err := j.writeMarker(ctx, h, promotingMarker, ""); err != nil {
		return err
	}
	return j.startPromotion(ctx, h, j.restoredDir(), settings)
}

// endOfRecovery returns the step that starts a new timeline. It runs only once.
func (j *job) endOfRecovery(apply func(context.Context, modules.Host) error) modules.Module {
	return j.unlessMarked("promoted", "end of the recovery", modules.Change{
		Label:   modules.Verb("finish").Of("the recovery").Because("a new timeline begins"),
		Summary: "a new timeline begins", Deadline: gauge.Deadline, Apply: apply,
	})
}

// startPromotion starts the server that begins a new timeline in a data directory, with additional settings.
func (j *job) startPromotion(ctx context.Context, h modules.Host, data string, more inert.Settings) error {
	err := j.startIsolated(ctx, h, data, j.promotionSettings().With(more))
	return modules.Hint(journald.WithQuote(ctx, h, restorekit.RecoveryUnit, err), rollbackAdvice)
}

// completeRecovery prepares that server's data for Patroni, and stops it.
func (j *job) completeRecovery(ctx context.Context, h modules.Host, data string) error {
	failed := j.finalizeData(ctx, h, data)
	stopped := j.stopRecoveryUnit(ctx, h, data) // also after a failure
	if err := errors.Join(failed, stopped); err != nil {
		return err
	}
	if err := j.checkCleanShutdown(ctx, h, data); err != nil {
		return err
	}
	return j.writeMarker(ctx, h, "promoted", "")
}

// promotionSettings returns the settings of an inert server that is promoted at the recovery target.
func (j *job) promotionSettings() inert.Settings {
	return inert.For(j.server.Major).With(inert.Settings{"recovery_target_action": "promote"})
}

// startIsolated starts an inert server that is reachable only through a socket in its data directory.
func (j *job) startIsolated(ctx context.Context, h modules.Host, data string, base inert.Settings) error {
	settings, err := j.buildSettings(ctx, h, data, base)
	if err != nil {
		return err
	}
	// This server's WAL is archived later, by the server that Patroni starts.
	// It has no archive_command: the shutdown would wait for the retries of one that fails.
	settings["archive_mode"] = "on"
	mounts, err := j.bindMountOptions(ctx, h, data)
	if err != nil {
		return err
	}
	argv := j.postgresArgv(data, settings)
	if data == j.restoredDir() {
		stop, err := j.stopOptions(ctx, h)
		if err != nil {
			return err
		}
		argv = append(argv, stop...)
	}
	if err := j.stopRecoveryUnit(ctx, h, data); err != nil { // left by a run that crashed
		return err
	}
	unit := []string{
		"systemd-run", "--quiet", "--collect", "--unit=" + restorekit.RecoveryUnit,
		"--description=PostgreSQL ends its recovery",
		"--uid=" + pgusers.Superuser, "--gid=" + pgusers.Superuser, "--property=Type=notify",
		"--property=TimeoutStartSec=infinity", "--property=TimeoutStopSec=infinity", "--property=KillSignal=SIGINT",
	}
	return j.watchServer(ctx, h, data, func(ctx context.Context) error {
		_, err := h.Exec(ctx, modules.Command{Argv: slices.Concat(unit, mounts, argv), Deadline: gauge.Deadline})
		return err
	})
}

// finalizeData waits for the end of the recovery and prepares the data for Patroni.
func (j *job) finalizeData(ctx context.Context, h modules.Host, data string) error {
	if err := modules.Wait(ctx, h, j.waitRecoveryEnd(data)); err != nil {
		return err
	}
	if data == j.restoredDir() {
		if err := j.carryOverRoles(ctx, h); err != nil {
			return err
		}
		if err := j.recordRestored(ctx, h); err != nil {
			return err
		}
		if err := j.rebuildStale(ctx, h); err != nil {
			return err
		}
	}
	if err := j.syncPatroniPasswords(ctx, h, data); err != nil {
		return err
	}
	return j.dropUncommitted(ctx, h, data)
}

// syncPatroniPasswords sets the current passwords for Patroni's database roles. The restored data has the passwords as
// of the recovery target, and with outdated passwords no member could replicate.
func (j *job) syncPatroniPasswords(ctx context.Context, h modules.Host, data string) error {
	passwords, err := conf.Passwords(ctx, h)
	if err != nil {
		return err
	}
	own := objects.Own(passwords["superuser"], passwords["replication"], passwords["rewind"])
	for _, step := range objects.Admitted(j.Target, j.serverIn(data), own) {
		change, err := step.Check(ctx, h)
		if err != nil {
			return err
		}
		if change == nil {
			continue
		}
		if err := change.Apply(ctx, h); err != nil {
			return err
		}
	}
	return nil
}

// serverIn returns the isolated server that runs on a data directory.
func (j *job) serverIn(data string) postgres.Server {
	alone := j.server
	alone.Data, alone.Socket = data, data
	return alone
}

// waitRecoveryEnd waits until the restored server accepts writes. systemd reports the unit as started much earlier, as
// soon as the server begins to replay WAL.
//
// Gauge: the replay.
func (j *job) waitRecoveryEnd(data string) modules.Until {
	alone := j.serverIn(data)
	return modules.Until{Name: "the recovery has ended", Deadline: gauge.Standstill,
		Failed: restorekit.NewGauge(j.server.Bin, data).ReportReplay,
		Met: func(ctx context.Context, r modules.Reader) (string, error) {
			if unit, err := r.Unit(ctx, restorekit.RecoveryUnit+".service"); err != nil || !unit.Running() {
				return "", modules.Hopeless(errors.Join(err, fmt.Errorf("the restored server exited before it was promoted; %s. "+
					"If WAL could not be restored, the repository failed; running the same command again resumes the restore",
					journald.Quote(ctx, r, restorekit.RecoveryUnit, journald.Recently()))))
			}
			inRecovery := true
			err := alone.Query(ctx, r, "postgres", readInRecovery, nil, &inRecovery)
			if err != nil || inRecovery {
				return "it is replaying WAL", nil
			}
			return "", nil
		}}
}

// checkCleanShutdown verifies that the data is consistent and that no WAL would be replayed after the target.
func (j *job) checkCleanShutdown(ctx context.Context, r modules.Reader, data string) error {
	control, err := j.readControlData(ctx, r, data)
	if err != nil {
		return err
	}
	if control.State != controldata.ShutDown {
		return errors.New("the restored server was stopped before the end of its recovery: run restore.yml again")
	}
	return nil
}

// resetPatroniState returns a step that removes Patroni's state from etcd but keeps the cluster's settings. The old
// state would prevent a member with less WAL from becoming the leader.
func (j *job) resetPatroniState(replaced bool) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		if err := j.resetPatroniKeys(ctx, h); err != nil {
			return err
		}
		if replaced {
			if err := j.recordSlotGaps(ctx, h); err != nil {
				return err
			}
			if err := j.recordRestore(ctx, h); err != nil {
				return err
			}
		}
		j.plan.Replaced = replaced
		return j.plan.Write(ctx, h, j.View)
	}
	return modules.Always("Patroni's state of the old data in etcd", modules.Change{
		Label: modules.VerbRemove.Of("Patroni's state of the old data from etcd"), Summary: "removed", Apply: apply,
	})
}

// recordSlotGaps is needed for any target: a backup has no slots.
func (j *job) recordSlotGaps(ctx context.Context, h modules.Host) error {
	own, err := conf.Read(ctx, h)
	if err != nil {
		return err
	}
	return slotgap.Record(ctx, h, j.View, own.Namespace+"/"+own.Scope+"/", "the restore")
}

func (j *job) resetPatroniKeys(ctx context.Context, h modules.Host) error {
	own, err := conf.Read(ctx, h)
	if err != nil {
		return err
	}
	etcd, prefix := api.Of(j.View, h.Send), own.Namespace+"/"+own.Scope+"/"
	keys, err := etcd.List(ctx, []byte(prefix))
	if err != nil {
		return err
	}
	for _, kv := range keys {
		if err := resetPatroniKey(ctx, etcd, kv, strings.TrimPrefix(string(kv.Key), prefix)); err != nil {
			return err
		}
	}
	return nil
}

// resetPatroniKey removes one of Patroni's keys from etcd. The key with the cluster's settings is kept, and only its
// pause flag is cleared: someone may have paused the stopped cluster, and a paused Patroni would not start the restored
// server.
func resetPatroniKey(ctx context.Context, etcd api.Client, kv api.KeyValue, name string) error {
	switch {
	case name == "config":
		settings, paused := withoutPause(kv.Value)
		if !paused {
			return nil
		}
		_, err := etcd.Put(ctx, kv.Key, settings, 0)
		return err
	case strings.HasPrefix(name, "members/"):
		return nil
	}
	return etcd.Delete(ctx, kv.Key)
}

// dropUncommitted removes the link and directory left by a CREATE TABLESPACE that was replayed without its commit. This
// happens in a restore to just before that commit. pgBackRest refuses to back up data that contains such a link.
func (j *job) dropUncommitted(ctx context.Context, h modules.Host, data string) error {
	links, err := storage.TablespaceLinks(ctx, h, data)
	if err != nil || len(links) == 0 || data != j.restoredDir() {
		return err
	}
	var known []string
	const query = "SELECT pg_catalog.json_agg(oid::pg_catalog.text) FROM pg_catalog.pg_tablespace;"
	if err := j.serverIn(data).Query(ctx, h, "postgres", query, nil, &known); err != nil {
		return err
	}
	return dropTablespacesExcept(ctx, h, data, known)
}

func dropTablespacesExcept(ctx context.Context, h modules.Host, data string, known []string) error {
	links, err := storage.TablespaceLinks(ctx, h, data)
	if err != nil {
		return err
	}
	for _, link := range links {
		if slices.Contains(known, path.Base(link.Path)) {
			continue
		}
		own := livePath(link.Target) + restorekit.RestoredSuffix
		names, _ := h.ReadDir(ctx, own) // there may be none
		for _, name := range names {
			if strings.HasPrefix(name, "PG_") {
				_ = h.Remove(ctx, own+"/"+name) // fails unless empty; a leftover would block the next CREATE TABLESPACE
			}
		}
		if err := h.Remove(ctx, link.Path); err != nil {
			return err
		}
	}
	return nil
}
