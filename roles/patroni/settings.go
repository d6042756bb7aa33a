package patroni

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
)

// settings are those that all members share, as they are in etcd. nil removes a
// key.
type settings map[string]any

func (r *Role) settings(pg *postgres.Role) settings {
	t := r.timing()
	parameters := settings{}
	set, removed := pg.Settings()
	for name, value := range set {
		parameters[name] = value
	}
	for _, name := range removed {
		parameters[name] = nil
	}
	return settings{
		"ttl":                     t.TTL,
		"loop_wait":               t.LoopWait,
		"retry_timeout":           t.RetryTimeout,
		"primary_start_timeout":   t.PrimaryStartTimeout,
		"maximum_lag_on_failover": r.MaximumLagOnFailover,
		"check_timeline":          true,
		// The loss of etcd alone is no reason to lose the leader.
		"failsafe_mode":           true,
		"synchronous_mode":        r.synchronous(),
		"synchronous_mode_strict": r.SynchronousModeStrict,
		"synchronous_node_count":  cmp.Or(r.SynchronousNodeCount, 1),
		"postgresql": settings{
			"use_pg_rewind": true,
			"use_slots":     true,
			"parameters":    parameters,
		},
		recordKey: record(parameters),
	}
}

// synchronous returns the mode as Patroni has it. auto is only compared between
// hosts: it is decided before anything is written.
func (r *Role) synchronous() any {
	switch r.SynchronousMode {
	case synchronousOn:
		return true
	case synchronousQuorum, synchronousAuto:
		return r.SynchronousMode
	}
	return false
}

// withoutRemoved leaves out the keys to remove: a new cluster has none.
func (s settings) withoutRemoved() settings {
	kept := settings{}
	for key, value := range s {
		switch v := value.(type) {
		case nil:
		case settings:
			kept[key] = v.withoutRemoved()
		default:
			kept[key] = v
		}
	}
	return kept
}

// patch returns what to send so that live becomes as wanted: the keys that differ
// in meaning. Keys that only live has are left alone.
func patch(wanted settings, live map[string]any) settings {
	differ := settings{}
	for key, value := range wanted {
		there, is := live[key]
		switch v := value.(type) {
		case nil:
			if is && there != nil {
				differ[key] = nil
			}
		case settings:
			below, _ := there.(map[string]any)
			if sub := patch(v, below); len(sub) > 0 {
				differ[key] = sub
			}
		default:
			if !is || !alike(key, rest.Meaning(v), rest.Meaning(there)) {
				differ[key] = v
			}
		}
	}
	return differ
}

// alike reports whether two values of a key have the same meaning. Another spacing of
// the libraries to preload would cost a restart.
func alike(key, a, b string) bool {
	if key == "shared_preload_libraries" {
		a, b = strings.ReplaceAll(a, " ", ""), strings.ReplaceAll(b, " ", "")
	}
	return a == b
}

// patched returns what a patch makes of live.
func patched(live map[string]any, p settings) map[string]any {
	after := maps.Clone(live)
	if after == nil {
		after = map[string]any{}
	}
	for key, value := range p {
		switch v := value.(type) {
		case nil:
			delete(after, key)
		case settings:
			below, _ := after[key].(map[string]any)
			after[key] = patched(below, v)
		default:
			after[key] = v
		}
	}
	return after
}

// leaves returns the dotted names of what a patch sets, sorted.
func (s settings) leaves() []string {
	var names []string
	for key, value := range s {
		if below, ok := value.(settings); ok {
			for _, name := range below.leaves() {
				names = append(names, key+"."+name)
			}
			continue
		}
		names = append(names, key)
	}
	slices.Sort(names)
	return names
}
