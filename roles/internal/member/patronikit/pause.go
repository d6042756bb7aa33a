package patronikit

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Patch is a change of Patroni's dynamic configuration. nil removes a key.
type Patch = map[string]any

// PatchConfig changes the dynamic configuration, and makes the members read it at once. If this member is down, the
// request goes to another.
func (k Kit) PatchConfig(ctx context.Context, h modules.Host, patch Patch) error {
	responds := func(p runner.Peer) bool {
		_, err := rest.Of(p).Node(ctx, h)
		return err == nil
	}
	all := append([]runner.Peer{k.target.Host}, k.members...)
	through := all[max(0, slices.IndexFunc(all, responds))]
	if err := k.apiOf(through).PatchConfig(ctx, h, patch); err != nil {
		return err
	}
	k.WakeMembers(ctx, h)
	return nil
}

// WakeMembers makes the members run their HA loops now.
func (k Kit) WakeMembers(ctx context.Context, h modules.Host) {
	waking, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var group sync.WaitGroup
	for _, p := range k.members {
		group.Go(func() { _ = k.apiOf(p).Wake(waking, h) }) // on failure it reads the change in its next loop
	}
	group.Wait()
}

// PatchStep returns PatchConfig as a step, for a pause or a resume that must be written together with other keys.
func (k Kit) PatchStep(name string, patch Patch) modules.Module {
	label := modules.VerbUpdate.Of(strings.Join(slices.Sorted(maps.Keys(patch)), ", ") + " in Patroni's settings")
	if pause, isSet := patch["pause"]; isSet {
		label = labelPause(rest.On(pause))
	}
	return modules.Always(name, modules.Change{Summary: "for all members", Label: label,
		Apply: func(ctx context.Context, h modules.Host) error { return k.PatchConfig(ctx, h, patch) }})
}

func labelPause(isPaused bool) modules.Label {
	if isPaused {
		return modules.Verb("pause").Of("Patroni on all members")
	}
	return modules.Verb("resume").Of("Patroni on all members")
}

// SetPause returns the step that pauses or resumes Patroni, unless it is in that state.
func (k Kit) SetPause(wanted bool) modules.Module {
	name := "resume Patroni"
	if wanted {
		name = "pause Patroni"
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		c, err := rest.Of(k.target.Host).Cluster(ctx, r)
		if err != nil {
			return nil, err
		}
		if c.Pause == wanted {
			return nil, nil
		}
		return &modules.Change{
			Summary: "for all members", Label: labelPause(wanted),
			Before: fmt.Appendf(nil, "pause: %v\n", c.Pause), After: fmt.Appendf(nil, "pause: %v\n", wanted),
			Apply: func(ctx context.Context, h modules.Host) error {
				return k.apiOf(k.target.Host).SetPause(ctx, h, wanted)
			},
		}, nil
	}
	return modules.Func{Name: name, Find: find}
}

// SnapshotCheck returns what a wait still misses in a snapshot, or "".
type SnapshotCheck func(context.Context, modules.Reader, rest.Snapshot) (missing string, err error)

// UntilPauseIs waits until check passes, and every member that responds has paused or resumed.
//
// Bounded: each member reads the change in its next HA loop.
func (k Kit) UntilPauseIs(name string, wanted bool, check SnapshotCheck) modules.Until {
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		snapshot := k.TakeSnapshot(ctx, r)
		missing, err := check(ctx, r, snapshot)
		if err != nil {
			return "", err
		}
		if missing != "" {
			return missing, nil
		}
		names := slices.Sorted(maps.Keys(snapshot.Nodes))
		for _, member := range names {
			if snapshot.Nodes[member].Pause != wanted {
				return member + " has not read it yet", nil
			}
		}
		if !wanted {
			return "", nil
		}
		return k.whyNotPaused(ctx, r, names)
	}
	return modules.Until{Name: name, Met: met, Failed: k.target.EndOnCause(findEtcdCauses)}
}

// UntilPaused waits until all members respond and have paused. It refuses if this host is no longer the primary.
func (k Kit) UntilPaused() modules.Until {
	check := func(_ context.Context, _ modules.Reader, snapshot rest.Snapshot) (string, error) {
		for _, p := range k.members {
			if !snapshot.Nodes[p.Name].Pause {
				return p.Name + " has not paused yet", nil
			}
		}
		if own := k.target.Host.Name; !snapshot.Nodes[own].TakesWrites() {
			return "", runner.Refusing("%s is no longer the leader", own)
		}
		return "", nil
	}
	wait := k.UntilPauseIs("every member has paused", true, check)
	wait.Every = fastPoll
	return wait
}

// whyNotPaused names a member whose HA loop has not paused, or returns "".
//
// The REST API cannot tell: it reports a pause as soon as etcd has it. A Patroni that is stopped before its next loop
// still stops PostgreSQL. The member's key has the state of the loop.
func (k Kit) whyNotPaused(ctx context.Context, r modules.Reader, names []string) (string, error) {
	prefix := k.Prefix + "members/"
	list, err := api.Of(k.target.View, r.Get).List(ctx, []byte(prefix))
	if err != nil {
		return "", fmt.Errorf("cannot read Patroni's members in etcd: %w", err)
	}
	isPaused := map[string]bool{}
	for _, kv := range list {
		var key struct {
			Pause bool `json:"pause"`
		}
		_ = json.Unmarshal(kv.Value, &key) // a key that Patroni did not write has no fields
		isPaused[string(kv.Key)] = key.Pause
	}
	for _, name := range names {
		if !isPaused[prefix+name] {
			return name + " has not paused yet", nil
		}
	}
	return "", nil
}
