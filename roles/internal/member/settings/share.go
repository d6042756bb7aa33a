package settings

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
	"gopkg.in/yaml.v3"
)

// Share updates the settings in etcd to match the inventory, with one PATCH of the keys that differ.
func (w Wanted) Share(ctx context.Context, t *runner.Target) error {
	var sent Map
	var loop time.Duration
	var before rest.Snapshot
	// After etcd was replaced, it has no settings until the leader's next HA loop.
	there := func(ctx context.Context, reader modules.Reader) (string, error) {
		_, err := w.API.Config(ctx, reader)
		return "", err
	}
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		live, err := w.API.Config(ctx, reader)
		if err != nil {
			return nil, err
		}
		wanted := w.targetSettings(live)
		w.warnOfUnmanagedKeys(t, wanted, live)
		differ := makePatch(wanted, live)
		if len(differ) == 0 {
			return nil, nil
		}
		memory, err := memoryFor(ctx, t.Observer, applyPatch(live, differ))
		if err != nil {
			return nil, err
		}
		if err := memory.RefuseMixed(); err != nil {
			return nil, err
		}
		change, err := Update(w.API, wanted, live)
		if err != nil {
			return nil, err
		}
		update := change.Apply
		change.Apply = func(ctx context.Context, h modules.Host) error {
			sent, loop = differ, rest.LoopWait(live)
			before = rest.TakeSnapshot(ctx, h, t.Group("postgres"))
			return w.sendVerified(ctx, t.View, h, func() error { return update(ctx, h) }, invertPatch(differ, live))
		}
		return change, nil
	}
	// Bounded: the first leader writes them in its HA loop.
	if err := t.Ensure(ctx, modules.Until{Name: "etcd has settings", For: "Patroni's settings in etcd", Met: there},
		modules.Func{Name: "cluster-wide settings", Find: find}); err != nil {
		return err
	}
	return waitForPropagation(ctx, t, before, sent, loop)
}

// Update returns the change that patches the live configuration with the wanted values, or nil if it already has them.
func Update(api rest.API, wanted Map, live map[string]any) (*modules.Change, error) {
	differ := makePatch(wanted, live)
	if len(differ) == 0 {
		return nil, nil
	}
	change, err := describePatch(live, differ)
	if err != nil {
		return nil, err
	}
	change.Apply = func(ctx context.Context, h modules.Host) error {
		return api.UpdateConfig(ctx, h, func(live map[string]any) map[string]any { return makePatch(wanted, live) })
	}
	change.Foresees, err = api.ForeseeConfig(applyPatch(live, differ))
	return change, err
}

// Foresee simulates Share in check mode, so that later steps see the live configuration with the changes applied.
func (w Wanted) Foresee(t *runner.Target, live map[string]any) {
	if differ := makePatch(w.targetSettings(live), live); len(differ) > 0 {
		if f, err := w.API.ForeseeConfig(applyPatch(live, differ)); err == nil {
			t.Foresee(f)
		}
	}
}

// Differences returns the names of the settings that Share would change in the live configuration.
func (w Wanted) Differences(live map[string]any) []string {
	return withoutKey(makePatch(w.targetSettings(live), live), RecordKey).leafKeys()
}

func describePatch(live map[string]any, differ Map) (*modules.Change, error) {
	names := withoutKey(differ, RecordKey).leafKeys()
	if len(names) == 0 {
		return &modules.Change{Summary: "pgrun's record of managed parameters differs",
			Label: modules.VerbUpdate.Of("pgrun's record of managed parameters").Internal()}, nil
	}
	before, err := toYAML(live)
	if err != nil {
		return nil, err
	}
	after, err := toYAML(applyPatch(live, differ))
	return &modules.Change{Summary: "differ: " + strings.Join(names, ", "), Before: before, After: after,
		Label: labelPatch(live, withoutKey(differ, RecordKey))}, err
}

// toYAML formats the settings for the diff. It goes through JSON, so that json.Number values become YAML numbers.
func toYAML(live map[string]any) ([]byte, error) {
	text, err := json.Marshal(withoutKey(live, RecordKey))
	if err != nil {
		return nil, err
	}
	var plain map[string]any
	if err := yaml.Unmarshal(text, &plain); err != nil {
		return nil, err
	}
	return yaml.Marshal(plain)
}

// waitForPropagation waits until every member has determined whether the new settings need a restart, so that a later
// play sees the result.
func waitForPropagation(
	ctx context.Context, t *runner.Target, before rest.Snapshot, sent Map, loop time.Duration,
) error {
	below, _ := sent["postgresql"].(Map)
	parameters, _ := below["parameters"].(Map)
	if len(parameters) == 0 {
		return nil // Patroni's own settings need no restart
	}
	restart, err := needingRestart(ctx, t.Observer, member.SortedNames(parameters))
	if err != nil || len(restart) == 0 {
		return err
	}
	loop += 2 * time.Second
	p := &propagation{
		members: t.Group("postgres"), before: before, loop: loop, round: time.Now().Add(loop), later: map[string]time.Time{},
	}
	// Bounded: each member reads them in its next HA loop.
	if err := t.Ensure(ctx, modules.Until{Name: "the members have read the settings", Deadline: 2*p.loop + time.Minute,
		Met: p.checkMembers}); err != nil {
		return err
	}
	for _, name := range p.silent {
		t.Warn("the REST API of %s does not respond, so pgrun cannot tell whether that member needs a restart for %s. "+
			"When it responds, see `pgrun status`", name, strings.Join(restart, ", "))
	}
	return nil
}

// propagation tracks the wait for members to read a setting. A member is done when it reports a pending restart, or has
// been responding for one full HA loop.
type propagation struct {
	members []runner.Peer
	before  rest.Snapshot
	loop    time.Duration
	round   time.Time            // when every member will have run one HA loop
	later   map[string]time.Time // extended deadlines for members that were unreachable during the first HA loop
	silent  []string             // members that never responded
}

func (p *propagation) checkMembers(ctx context.Context, reader modules.Reader) (missing string, err error) {
	seen, now := rest.TakeSnapshot(ctx, reader, p.members), time.Now()
	p.silent = nil
	for _, name := range member.SortedNames(seen.Silent) {
		p.silent = append(p.silent, name)
		if now.Before(p.round) {
			missing = name + " does not respond"
			p.later[name] = now.Add(p.loop)
		}
	}
	for _, name := range member.SortedNames(seen.Nodes) {
		end := p.round
		if later, ok := p.later[name]; ok {
			end = later
		}
		was, known := p.before.Nodes[name]
		news := known && !was.PendingRestart && seen.Nodes[name].PendingRestart
		if !news && now.Before(end) {
			missing = name + " may not have read the settings yet"
		}
	}
	return missing, nil
}
