package rebuildetcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func positionKey(v *runner.View, host string) string {
	return rebuildstate.ProgressKey(v) + "/" + host
}

func putJSON[T position | rebuildstate.Progress](ctx context.Context, etcd api.Client, key string, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	_, err = etcd.Put(ctx, []byte(key), text, 0)
	return err
}

func deletePrefix(ctx context.Context, etcd api.Client, prefix string) error {
	keys, err := etcd.List(ctx, []byte(prefix))
	if err != nil {
		return err
	}
	for _, kv := range keys {
		if err := etcd.Delete(ctx, kv.Key); err != nil {
			return err
		}
	}
	return nil
}

// hasUsableData reports whether this member has data that may be started. That of a fenced cluster is superseded.
func hasUsableData(ctx context.Context, t *runner.Target, i postgres.Installation) (bool, error) {
	if err := fence.Refuse(ctx, t); err != nil {
		if runner.IsRefused(err) {
			return false, nil
		}
		return false, err
	}
	return storage.HoldsData(ctx, t, i.Data)
}

// publishPosition writes the end of this member's WAL to the new etcd.
func (b Rebuild) publishPosition(ctx context.Context, t *runner.Target) error {
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return err
	}
	hasData, err := hasUsableData(ctx, t, i)
	if err != nil {
		return err
	}
	apply := func(ctx context.Context, h modules.Host) (err error) {
		own := position{Host: t.Host.Name}
		if hasData {
			own, err = readPosition(ctx, h, t.View, i)
		}
		if err != nil && !slices.Contains(b.Run.without, t.Host.Name) {
			return refuseUnreadable(t, b.Run.without, err.Error())
		}
		return putJSON(ctx, lostquorum.Etcd(t.Observer, h.Send), positionKey(t.View, own.Host), own)
	}
	return t.Ensure(ctx, modules.Always("end of this member's WAL", modules.Change{
		Label: modules.Verb("record").Of("the end of this member's WAL in etcd"), Summary: "for the choice of the leader",
		Deadline: gauge.Deadline, Apply: apply,
	}))
}

// readPositions returns the positions of the members in the run, in the order of the inventory.
func readPositions(ctx context.Context, t *runner.Target) (positions []position, _ error) {
	for _, p := range lostquorum.Reached(t.Observer, "postgres") {
		kv, _, err := lostquorum.Etcd(t.Observer, t.Get).Get(ctx, []byte(positionKey(t.View, p.Name)))
		if err != nil {
			return nil, err
		}
		var read position
		if err := json.Unmarshal(kv.Value, &read); err != nil {
			return nil, fmt.Errorf("%s has not recorded the end of its WAL in etcd: %w", p.Name, err)
		}
		positions = append(positions, read)
	}
	return positions, nil
}

// startLeader starts this member if it has the newest WAL, and waits until it is the leader.
func (b Rebuild) startLeader(ctx context.Context, t *runner.Target) error {
	if b.Run.isResumed {
		return b.resumeLeader(ctx, t)
	}
	positions, err := readPositions(ctx, t)
	if err != nil {
		return err
	}
	chosen, err := chooseLeader(positions, b.Run.without)
	if err != nil {
		return err
	}
	if chosen.Host != t.Host.Name {
		return nil
	}
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return err
	}
	seed := func(ctx context.Context, h modules.Host) error { return b.seedEtcd(ctx, h, t, i.Data, chosen) }
	if err := t.Ensure(ctx, procedure.Do("register the cluster in etcd", seed)); err != nil {
		return err
	}
	if err := b.awaitOwnLeadership(ctx, t, i); err != nil {
		t.Warn("if %s cannot start, the others can continue without the commits that only it has: run %s", chosen.Host,
			rebuildstate.Command(append(slices.Clone(b.Run.without), chosen.Host)...))
		return err
	}
	withData := slices.DeleteFunc(positions, func(p position) bool { return p.System == "" })
	t.ReportValues(fmt.Sprintf("%s is the leader, since it had the newest WAL: %s", chosen.Host, describe(withData)), 0,
		values.Field("leader", chosen.Host))
	return t.Ensure(ctx, procedure.SaveState("the state of the rebuild", func(ctx context.Context, h modules.Host) error {
		return putJSON(ctx, lostquorum.Etcd(t.Observer, h.Send), rebuildstate.ProgressKey(t.View),
			rebuildstate.Progress{Leader: chosen.Host, HasStarted: true})
	}))
}

func (b Rebuild) awaitOwnLeadership(ctx context.Context, t *runner.Target, i postgres.Installation) error {
	kit := patronikit.For(t).On(i).Among(t.Host)
	if err := t.Ensure(ctx, updateEtcdHosts(t.View), setBlock(false)); err != nil {
		return err
	}
	return t.Ensure(ctx, append(kit.Start(), kit.UntilLeader(t.Host.Name+" is the leader", patronikit.HoldsLock))...)
}

// resumeLeader starts the member that an earlier run has made the leader, and waits for a leader. That may be another
// member by now, if the replicas have started.
func (b Rebuild) resumeLeader(ctx context.Context, t *runner.Target) error {
	progress, err := rebuildstate.ReadProgress(ctx, lostquorum.Etcd(t.Observer, t.Get), t.View)
	if err != nil {
		return err
	}
	if progress.Leader != t.Host.Name {
		return nil
	}
	kit := patronikit.For(t).Among(lostquorum.Reached(t.Observer, "postgres")...)
	return t.Ensure(ctx, setBlock(false), conf.Service(), kit.UntilLeader("there is a leader", patronikit.HoldsLock))
}

// seedEtcd replaces Patroni's keys with those that the leader needs for its start. Without "initialize", Patroni would
// refuse to run a replica, and a member without data would bootstrap an empty cluster.
func (b Rebuild) seedEtcd(ctx context.Context, h modules.Host, t *runner.Target, data string, chosen position) error {
	etcd, prefix := lostquorum.Etcd(t.Observer, h.Send), b.Prefix(t.View)
	cached, err := h.ReadFile(ctx, data+settingsCache, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	settings, err := withoutPause(cached)
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", data+settingsCache, err)
	}
	// Without this list, the leader would drop the slots of the members that have not started yet.
	status, err := json.Marshal(struct {
		Slots []string `json:"retain_slots"`
	}{lists.Map(member.Names(t.View), member.SlotOf)})
	if err != nil {
		return err
	}
	progress := rebuildstate.Progress{Leader: chosen.Host}
	if err := putJSON(ctx, etcd, rebuildstate.ProgressKey(t.View), progress); err != nil {
		return err
	}
	if err := deletePrefix(ctx, etcd, prefix); err != nil { // an earlier run may have started another member
		return err
	}
	for _, kv := range [][2]string{{"initialize", chosen.System}, {"status", string(status)}, {"config", settings}} {
		if kv[1] == "" { // without settings, Patroni takes those of its own file
			continue
		}
		if _, err := etcd.Put(ctx, []byte(prefix+kv[0]), []byte(kv[1]), 0); err != nil {
			return err
		}
	}
	return nil
}

// withoutPause returns Patroni's settings without a pause, in which it would start no server. stop.yml sets one too.
func withoutPause(cached []byte) (string, error) {
	if len(cached) == 0 {
		return "", nil
	}
	var settings map[string]json.RawMessage
	if err := json.Unmarshal(cached, &settings); err != nil {
		return "", err
	}
	delete(settings, "pause")
	delete(settings, "pgrun_stopped_leader")
	text, err := json.Marshal(settings)
	return string(text), err
}

// startReplica unblocks Patroni, and starts it if there is a leader to follow.
func (b Rebuild) startReplica(ctx context.Context, t *runner.Target) error {
	isBlocked, err := rebuildstate.IsBlocked(ctx, t)
	if err != nil {
		return err
	}
	progress, err := rebuildstate.ReadProgress(ctx, lostquorum.Etcd(t.Observer, t.Get), t.View)
	if err != nil {
		return err
	}
	switch {
	case progress.Leader == "": // no member has data, so Patroni stays disabled until site.yml
		return t.Ensure(ctx, setBlock(false))
	case !progress.HasStarted:
		return rebuildstate.RefuseUnfinished()
	}
	own, err := member.Configured(ctx, t)
	if err != nil {
		return err
	}
	if own.Scope == "" && !isBlocked { // a new host
		return nil
	}
	if err := t.Ensure(ctx, updateEtcdHosts(t.View), setBlock(false)); err != nil {
		return err
	}
	// A replica whose disk is lost must not keep the rebuild from finishing.
	if why, _ := datadir.Unmounted(ctx, t, member.Paths(t.View).Data); why != "" {
		t.Skip(ctx, "start Patroni", why)
		return nil
	}
	return t.Ensure(ctx, conf.Service())
}

// finish removes the procedure's keys, and gives the replicas time to join. The diagnosis reports one that does not.
//
// Bounded: it leaves a replica that needs more than a minute to the background.
func (b Rebuild) finish(ctx context.Context, t *runner.Target) error {
	if procedure.IsJournalWriter(t) {
		err := t.Ensure(ctx, procedure.SaveState("the state of the rebuild", func(ctx context.Context, h modules.Host) error {
			return deletePrefix(ctx, lostquorum.Etcd(t.Observer, h.Send), rebuildstate.ProgressKey(t.View))
		}))
		if err != nil {
			return err
		}
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if !conf.Runs(unit) {
		t.Advise("Patroni on %s was not started: run `pgrun site.yml`", t.Host.Name)
		t.EndRun()
		return nil
	}
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		missing, _, err := member.Missing(ctx, r, t.View)
		return missing, err
	}
	return t.Ensure(ctx, modules.Until{Name: "this member runs", Met: met, Optional: true, Deadline: time.Minute})
}
