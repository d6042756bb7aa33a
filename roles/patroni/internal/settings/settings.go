// Package settings keeps Patroni's dynamic configuration in etcd as the inventory describes it, and tells which
// restarts a change needs.
package settings

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Map has settings that all members share, as they are in etcd. nil removes a key.
type Map map[string]any

// Wanted is the dynamic configuration that the inventory describes.
type Wanted struct {
	Settings  Map
	Slots     Map // they are declared later, when their databases exist
	Unmanaged string
	API       rest.API // of this host, with the password
}

func (s Map) clone() Map {
	copied := maps.Clone(s)
	for key, value := range s {
		if below, ok := value.(Map); ok {
			copied[key] = below.clone()
		}
	}
	return copied
}

// With returns the settings with others merged in, at every depth.
func (s Map) With(others Map) Map {
	merged := Map{}
	maps.Copy(merged, s)
	for key, value := range others {
		own, _ := merged[key].(Map)
		if below, is := value.(Map); is {
			value = own.With(below)
		}
		merged[key] = value
	}
	return merged
}

// WithoutRemoved leaves out the keys to remove: a new cluster has none.
func (s Map) WithoutRemoved() Map {
	kept := Map{}
	for key, value := range s {
		switch v := value.(type) {
		case nil:
		case Map:
			kept[key] = v.WithoutRemoved()
		default:
			kept[key] = v
		}
	}
	return kept
}

// patch returns what to send so that live becomes as wanted: the keys that differ
// in meaning. Keys that only live has are left alone.
func patch(wanted Map, live map[string]any) Map {
	differ := Map{}
	for key, value := range wanted {
		there, is := live[key]
		switch v := value.(type) {
		case nil:
			if is && there != nil {
				differ[key] = nil
			}
		case Map:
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
func patched(live map[string]any, p Map) map[string]any {
	after := maps.Clone(live)
	if after == nil {
		after = map[string]any{}
	}
	for key, value := range p {
		switch v := value.(type) {
		case nil:
			delete(after, key)
		case Map:
			below, _ := after[key].(map[string]any)
			after[key] = patched(below, v)
		default:
			after[key] = v
		}
	}
	return after
}

// leaves returns the dotted names of what a patch sets, sorted.
func (s Map) leaves() []string {
	var names []string
	for key, value := range s {
		if below, ok := value.(Map); ok {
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

// RecordKey is the key beside the settings in etcd where pgrun records which of
// the server's settings it made. Patroni keeps keys that it does not know, and
// ignores them.
const RecordKey = "pgrun"

// withRemovals sets those settings to nil that earlier runs made and the inventory
// no longer has.
func (s Map) withRemovals(live map[string]any) Map {
	server, _ := s["postgresql"].(Map)
	parameters, _ := server["parameters"].(Map)
	record, _ := live[RecordKey].(map[string]any)
	names, _ := record["parameters"].(string)
	made := strings.Fields(names)
	if live[RecordKey] == nil {
		made = sharedBefore(live)
	}
	for _, name := range made {
		if _, wanted := parameters[name]; !wanted {
			parameters[name] = nil
		}
	}
	return s
}

// sharedBefore returns the settings that earlier versions of pgrun gave to all
// members without a record. Today they follow from each host's disk. If one has
// another value, somebody else has set it.
func sharedBefore(live map[string]any) []string {
	var names []string
	parameters := rest.Parameters(live)
	for name, value := range map[string]string{"max_wal_size": "4GB", "min_wal_size": "512MB",
		"max_slot_wal_keep_size": "16GB"} {
		if there, is := parameters[name]; is && rest.Meaning(there) == value {
			names = append(names, name)
		}
	}
	return names
}

// Record returns the value of RecordKey for these parameters.
func Record(parameters Map) Map {
	names := slices.DeleteFunc(member.SortedNames(parameters), func(name string) bool { return parameters[name] == nil })
	return Map{"parameters": strings.Join(names, " ")}
}

func without[M ~map[string]any](m M, key string) M {
	m = maps.Clone(m)
	delete(m, key)
	return m
}

// unmanagedKeys returns the paths of the keys in etcd that the inventory does not
// describe, sorted. A pause is not a setting.
func (s Map) unmanagedKeys(live map[string]any) [][]string {
	var paths [][]string
	for _, key := range member.SortedNames(live) {
		wanted, described := s[key]
		below, isMap := live[key].(map[string]any)
		sub, isSettings := wanted.(Map)
		switch {
		case key == RecordKey || key == "pause" || live[key] == nil:
		case !described:
			paths = append(paths, []string{key})
		case isMap && isSettings:
			for _, path := range sub.unmanagedKeys(below) {
				paths = append(paths, append([]string{key}, path...))
			}
		}
	}
	return paths
}

// asked returns the settings that a run writes to etcd: those of the inventory,
// and nil for those that it removes. Check mode uses it too, so that its forecast
// is right.
func (w Wanted) asked(live map[string]any) Map {
	wanted := w.Settings.clone().withRemovals(live)
	for _, path := range wanted.unmanagedKeys(live) {
		if w.Unmanaged == "remove" && !keptAlways(path) {
			wanted.remove(path)
		}
	}
	return wanted
}

// keptAlways reports whether pgrun never removes a setting: slots, without which
// WAL is lost, and those that make the cluster a standby of another or a part of
// Citus.
func keptAlways(path []string) bool {
	return slices.Contains([]string{"slots", "ignore_slots", "standby_cluster", "citus", "mpp"}, path[0])
}

func (w Wanted) warnOfUnmanagedKeys(t *runner.Target, wanted Map, live map[string]any) {
	if w.Unmanaged == "ignore" {
		return
	}
	wanted = maps.Clone(wanted)
	wanted[member.SlotsKey] = w.Slots
	unmanaged := wanted.unmanagedKeys(live)
	for i, path := range unmanaged {
		if i == member.MostShown {
			t.Warn("the settings in etcd have %d more keys that the inventory does not describe", len(unmanaged)-i)
			return
		}
		name, advice := strings.Join(path, "."),
			"pgrun has no key for that, and leaves it; `patronictl edit-config` removes it"
		if strings.HasPrefix(name, "postgresql.parameters.") {
			advice = "write it to postgres.parameters, or remove it with `patronictl edit-config`"
		}
		if path[0] == member.SlotsKey {
			advice = "write it to patroni.slots, or drop it there with state: absent"
		}
		t.Warn("the settings in etcd have %s, which the inventory does not describe: %s (patroni.unmanaged)", name, advice)
	}
}

// remove makes a patch that removes the key at a path.
func (s Map) remove(path []string) {
	if below, ok := s[path[0]].(Map); ok && len(path) > 1 {
		below.remove(path[1:])
		return
	}
	s[path[0]] = nil
}
