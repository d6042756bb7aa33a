// Package settings keeps Patroni's dynamic configuration in etcd in sync with the inventory, and determines which
// restarts a change needs.
package settings

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/dcsvalue"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/runner"
)

// Map holds cluster-wide settings in the format stored in etcd. A nil value removes a key.
type Map map[string]any

// Wanted is the dynamic configuration that the inventory describes.
type Wanted struct {
	Settings  Map
	Slots     Map // declared later, once their databases exist
	Unmanaged string
	API       rest.API // of this host, with the password
	// TempLimit is what fits the leader's disk. Other members leave it 0.
	TempLimit TempLimit
	// Private names the parameters that the members have in their own configuration. With LeavesPrivate, what etcd has
	// of them stays, for the members that have not got theirs yet.
	Private       []string
	LeavesPrivate bool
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

// With returns the result of recursively merging the argument into s.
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

// WithoutRemoved returns s without the keys that are marked for removal, for use in a new cluster.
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

// makePatch returns the patch that turns the live settings into the wanted ones. It holds the keys whose values are not
// equivalent. Keys that exist only in the live settings are left alone.
func makePatch(wanted Map, live map[string]any) Map {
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
			if sub := makePatch(v, below); len(sub) > 0 {
				differ[key] = sub
			}
		default:
			if !is || !isEquivalent(key, rest.Meaning(v), rest.Meaning(there)) {
				differ[key] = v
			}
		}
	}
	return differ
}

// isEquivalent reports whether two values of a key mean the same. It ignores spaces in shared_preload_libraries, where
// a change would cost a restart.
func isEquivalent(key, a, b string) bool {
	if key == "shared_preload_libraries" {
		a, b = strings.ReplaceAll(a, " ", ""), strings.ReplaceAll(b, " ", "")
	}
	return a == b
}

// applyPatch returns a copy of live with the patch applied.
func applyPatch(live map[string]any, p Map) map[string]any {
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
			after[key] = applyPatch(below, v)
		default:
			after[key] = v
		}
	}
	return after
}

// leafKeys returns the sorted, dotted names of the keys that a patch sets.
func (s Map) leafKeys() []string {
	var names []string
	for key, value := range s {
		if below, ok := value.(Map); ok {
			for _, name := range below.leafKeys() {
				names = append(names, key+"."+name)
			}
			continue
		}
		names = append(names, key)
	}
	slices.Sort(names)
	return names
}

// RecordKey is the key in the dynamic configuration where pgrun records which PostgreSQL parameters it set. Patroni
// preserves and ignores unknown keys.
const RecordKey = "pgrun"

// withRemovals sets to nil the parameters that earlier runs set and that the inventory no longer has.
func (s Map) withRemovals(live map[string]any) Map {
	server, _ := s["postgresql"].(Map)
	parameters, _ := server["parameters"].(Map)
	record, _ := live[RecordKey].(map[string]any)
	names, _ := record["parameters"].(string)
	made := strings.Fields(names)
	if live[RecordKey] == nil {
		made = legacyParameters(live)
	}
	for _, name := range made {
		if _, wanted := parameters[name]; !wanted {
			parameters[name] = nil
		}
	}
	return s
}

// Record returns the value to store under RecordKey, which tells later runs that pgrun set these parameters.
func Record(parameters Map) Map {
	names := slices.DeleteFunc(member.SortedNames(parameters), func(name string) bool { return parameters[name] == nil })
	return Map{"parameters": strings.Join(names, " ")}
}

func withoutKey[M ~map[string]any](m M, key string) M {
	m = maps.Clone(m)
	delete(m, key)
	return m
}

// unmanagedKeys returns the sorted paths of the keys in etcd that the inventory does not describe. It skips the key
// "pause", which is not a setting, and the parameter that the leader's watch manages.
func (s Map) unmanagedKeys(live map[string]any) [][]string {
	var paths [][]string
	for _, key := range member.SortedNames(live) {
		wanted, described := s[key]
		below, isMap := live[key].(map[string]any)
		sub, isSettings := wanted.(Map)
		switch {
		case key == RecordKey || key == "pause" || key == dcsvalue.StandbySlots || live[key] == nil:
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

// targetSettings returns the settings that a run writes to etcd: the inventory's, plus nil for those to remove. Check
// mode uses it too, so that its prediction is accurate.
func (w Wanted) targetSettings(live map[string]any) Map {
	wanted := w.Settings.WithTempLimit(w.chooseTempLimit(live)).clone().withRemovals(live)
	w.placePrivate(wanted, live)
	for _, path := range wanted.unmanagedKeys(live) {
		if w.Unmanaged == "remove" && !isProtected(path) {
			wanted.markRemoved(path)
		}
	}
	return wanted.KeepLostSlots(live)
}

func (w Wanted) placePrivate(wanted Map, live map[string]any) {
	server, _ := wanted["postgresql"].(Map)
	parameters, _ := server["parameters"].(Map)
	liveServer, _ := live["postgresql"].(map[string]any)
	liveParameters, _ := liveServer["parameters"].(map[string]any)
	for _, name := range w.Private {
		value, isLive := liveParameters[name]
		if _, hasDefault := parameters[name]; isLive && w.LeavesPrivate {
			parameters[name] = value
		} else if isLive && !hasDefault {
			parameters[name] = nil
		}
	}
}

// isProtected reports whether a setting must never be removed. Slots are protected because removing one would lose WAL.
// The keys that configure a standby cluster or Citus are protected too.
func isProtected(path []string) bool {
	return slices.Contains([]string{"slots", "ignore_slots", "standby_cluster", "citus", "mpp"}, path[0])
}

func (w Wanted) warnOfUnmanagedKeys(t *runner.Target, wanted Map, live map[string]any) {
	if w.Unmanaged == "ignore" {
		return
	}
	wanted = maps.Clone(wanted)
	wanted[member.SlotsKey] = w.Slots
	unmanaged := wanted.unmanagedKeys(withoutOwnEntries(live))
	for i, path := range unmanaged {
		if i == member.MostShown {
			t.Warn("the settings in etcd have %d more keys that the inventory does not describe", len(unmanaged)-i)
			return
		}
		name, advice := strings.Join(path, "."),
			"pgrun has no option for that setting, and leaves it unchanged. You can remove it with "+editConfig
		if strings.HasPrefix(name, "postgresql.parameters.") {
			advice = "Add it to postgres.parameters, or remove it with " + editConfig
		}
		if path[0] == member.SlotsKey {
			advice = "Add it to patroni.slots. To drop the slot, add it with \"state: absent\""
		}
		t.Warn("the settings in etcd have %s, which the inventory does not describe. %s. The patroni.unmanaged option "+
			"controls this warning", name, advice)
	}
}

// markRemoved marks the key at a path for removal.
func (s Map) markRemoved(path []string) {
	if below, ok := s[path[0]].(Map); ok && len(path) > 1 {
		below.markRemoved(path[1:])
		return
	}
	s[path[0]] = nil
}

const editConfig = "`" + health.Patronictl + " edit-config`"
