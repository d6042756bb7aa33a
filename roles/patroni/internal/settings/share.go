package settings

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
	"gopkg.in/yaml.v3"
)

// Share makes the settings in etcd those of the inventory, by one PATCH of the keys that differ.
func (w Wanted) Share(ctx context.Context, t *runner.Target) error {
	var sent Map
	var loop time.Duration
	var before rest.Snapshot
	// If etcd is a new cluster, the leader writes the settings there in its next loop.
	there := func(ctx context.Context, reader modules.Reader) (string, error) {
		_, err := w.API.Config(ctx, reader)
		return "", err
	}
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		live, err := w.API.Config(ctx, reader)
		if err != nil {
			return nil, err
		}
		wanted := w.asked(live)
		w.warnOfUnmanagedKeys(t, wanted, live)
		differ := patch(wanted, live)
		if len(differ) == 0 {
			return nil, nil
		}
		memory, err := memoryFor(ctx, t.Observer, patched(live, differ))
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
			return update(ctx, h)
		}
		return change, nil
	}
	if err := t.Ensure(ctx, modules.Until{Name: "etcd has settings", Met: there},
		modules.Func{Name: "settings of all members", Find: find}); err != nil {
		return err
	}
	return waitForPropagation(ctx, t, before, sent, loop)
}

// Update returns the change that gives live the wanted keys, or nil if it has them.
func Update(api rest.API, wanted Map, live map[string]any) (*modules.Change, error) {
	differ := patch(wanted, live)
	if len(differ) == 0 {
		return nil, nil
	}
	change, err := describe(live, differ)
	if err != nil {
		return nil, err
	}
	change.Apply = func(ctx context.Context, h modules.Host) error {
		return api.UpdateConfig(ctx, h, func(live map[string]any) map[string]any { return patch(wanted, live) })
	}
	change.Foresees, err = api.ForeseeConfig(patched(live, differ))
	return change, err
}

// Foresee shows the later steps of check mode what Share would make of live.
func (w Wanted) Foresee(t *runner.Target, live map[string]any) {
	if differ := patch(w.asked(live), live); len(differ) > 0 {
		if f, err := w.API.ForeseeConfig(patched(live, differ)); err == nil {
			t.Foresee(f)
		}
	}
}

// Differences names the settings that Share would change in live.
func (w Wanted) Differences(live map[string]any) []string {
	return without(patch(w.asked(live), live), RecordKey).leaves()
}

func describe(live map[string]any, differ Map) (*modules.Change, error) {
	names := without(differ, RecordKey).leaves()
	if len(names) == 0 {
		return &modules.Change{Summary: "the record of what pgrun made differs"}, nil
	}
	before, err := inYAML(live)
	if err != nil {
		return nil, err
	}
	after, err := inYAML(patched(live, differ))
	return &modules.Change{Summary: "differ: " + strings.Join(names, ", "), Before: before, After: after}, err
}

// inYAML writes the settings for the diff. JSON is YAML too, and its numbers are numbers
// there.
func inYAML(live map[string]any) ([]byte, error) {
	text, err := json.Marshal(without(live, RecordKey))
	if err != nil {
		return nil, err
	}
	var plain map[string]any
	if err := yaml.Unmarshal(text, &plain); err != nil {
		return nil, err
	}
	return yaml.Marshal(plain)
}

// waitForPropagation waits until every member knows whether the new settings need
// a restart, so that a later play sees it.
func waitForPropagation(
	ctx context.Context, t *runner.Target, before rest.Snapshot, sent Map, loop time.Duration,
) error {
	below, _ := sent["postgresql"].(Map)
	parameters, _ := below["parameters"].(Map)
	if len(parameters) == 0 {
		return nil // Patroni's own settings need no restart
	}
	restart, err := ofPostmaster(ctx, t.Observer, member.SortedNames(parameters))
	if err != nil || len(restart) == 0 {
		return err
	}
	loop += 2 * time.Second
	p := &propagation{
		members: t.Group("postgres"), before: before, loop: loop, round: time.Now().Add(loop), later: map[string]time.Time{},
	}
	if err := t.Ensure(ctx, modules.Until{Name: "the members have read the settings", Deadline: 2*p.loop + time.Minute,
		Met: p.met}); err != nil {
		return err
	}
	for _, name := range p.silent {
		t.Warn("the REST API of %s does not answer: whether it needs a restart for %s is not known; "+
			"see `patronictl list` when it answers", name, strings.Join(restart, ", "))
	}
	return nil
}

// propagation is the wait for members that have to read a setting. For each member
// it ends when a restart becomes pending there, or when the member has answered
// for the length of one loop.
type propagation struct {
	members []runner.Peer
	before  rest.Snapshot
	loop    time.Duration
	round   time.Time            // when every member has had its loop
	later   map[string]time.Time // the same for members that did not answer until then
	silent  []string             // members that never answered
}

func (p *propagation) met(ctx context.Context, reader modules.Reader) (missing string, err error) {
	seen, now := rest.TakeSnapshot(ctx, reader, p.members), time.Now()
	p.silent = nil
	for _, name := range member.SortedNames(seen.Silent) {
		p.silent = append(p.silent, name)
		if now.Before(p.round) {
			missing = name + " does not answer"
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
