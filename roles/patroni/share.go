package patroni

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"gopkg.in/yaml.v3"
)

// share makes the settings in etcd those of the inventory, by one PATCH of the
// keys that differ.
func (r *Role) share(ctx context.Context, t *runner.Target, pg *postgres.Role) error {
	if err := refuseUnknownSettings(ctx, t, pg); err != nil {
		return err
	}
	var sent settings
	var loop time.Duration
	var before rest.Snapshot
	// If etcd is a new cluster, the leader writes the settings there in its next
	// loop.
	there := modules.Until{Name: "etcd has settings", Met: func(ctx context.Context, reader modules.Reader) (string, error) {
		_, err := rest.Of(t.Host).Config(ctx, reader)
		return "", err
	}}
	if err := t.Ensure(ctx, there, modules.Func{Name: "settings of all members", Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		live, err := rest.Of(t.Host).Config(ctx, reader)
		if err != nil {
			return nil, err
		}
		wanted := r.asked(pg, live)
		r.warnOfUnmanagedKeys(t, wanted, live)
		differ := patch(wanted, live)
		if len(differ) == 0 {
			return nil, nil
		}
		if err := refuseMixed(ctx, t.Observer, patched(live, differ)); err != nil {
			return nil, err
		}
		change, err := describe(live, differ)
		if err != nil {
			return nil, err
		}
		if change.Foresees, err = rest.Of(t.Host).ForeseeConfig(patched(live, differ)); err != nil {
			return nil, err
		}
		change.Apply = func(ctx context.Context, h modules.Host) error {
			sent, loop = differ, rest.LoopWait(live)
			before = rest.TakeSnapshot(ctx, h, t.Group("postgres"))
			return r.member().API(t.Host).UpdateConfig(ctx, h, func(live map[string]any) map[string]any { return patch(wanted, live) })
		}
		return change, nil
	}}); err != nil || sent == nil {
		return err
	}
	return waitForPropagation(ctx, t, before, sent, loop)
}

func describe(live map[string]any, differ settings) (*modules.Change, error) {
	names := without(differ, recordKey).leaves()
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
	text, err := json.Marshal(without(live, recordKey))
	if err != nil {
		return nil, err
	}
	var plain map[string]any
	if err := yaml.Unmarshal(text, &plain); err != nil {
		return nil, err
	}
	return yaml.Marshal(plain)
}

// refuseUnknownSettings refuses settings that the server does not know: misspelt
// ones, or those of another version. Patroni would leave them out, and only its
// log would say so. PostgreSQL accepts any setting of an extension, which has a
// dot in its name.
func refuseUnknownSettings(ctx context.Context, t *runner.Target, pg *postgres.Role) error {
	var names []string
	for name, value := range pg.Parameters {
		if value != nil && !strings.Contains(name, ".") {
			names = append(names, strings.ToLower(name))
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	list, err := json.Marshal(names)
	if err != nil {
		return err
	}
	const read = `SELECT coalesce(pg_catalog.json_agg(n), '[]'::pg_catalog.json) FROM pg_catalog.json_array_elements_text(:'names'::pg_catalog.json) n
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_settings WHERE pg_catalog.lower(name) OPERATOR(pg_catalog.=) n);
`
	var unknown []string
	if err := member.Server(t.View).Query(ctx, t, "postgres", read, map[string]string{"names": string(list)}, &unknown); err != nil || len(unknown) == 0 {
		return err
	}
	return runner.Refuse("PostgreSQL %d has no setting %s (postgres.parameters): correct the name, or remove it if only another version has it",
		clusterSection(t.View).PostgresVersion, strings.Join(unknown, ", "))
}

// waitForPropagation waits until every member knows whether the new settings need
// a restart, so that a later play sees it.
func waitForPropagation(ctx context.Context, t *runner.Target, before rest.Snapshot, sent settings, loop time.Duration) error {
	below, _ := sent["postgresql"].(settings)
	parameters, _ := below["parameters"].(settings)
	if len(parameters) == 0 {
		return nil // Patroni's own settings need no restart
	}
	restart, err := ofPostmaster(ctx, t.Observer, member.SortedNames(parameters))
	if err != nil || len(restart) == 0 {
		return err
	}
	p := newPropagation(t.Group("postgres"), before, loop)
	if err := t.Ensure(ctx, modules.Until{Name: "the members have read the settings", Deadline: 2*p.loop + time.Minute, Met: p.met}); err != nil {
		return err
	}
	for _, name := range p.silent {
		t.Warn("the REST API of %s does not answer: whether it needs a restart for %s is not known; see `patronictl list` when it answers", name, strings.Join(restart, ", "))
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

func newPropagation(members []runner.Peer, before rest.Snapshot, loop time.Duration) *propagation {
	loop += 2 * time.Second
	return &propagation{members: members, before: before, loop: loop, round: time.Now().Add(loop), later: map[string]time.Time{}}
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
