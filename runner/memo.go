package runner

import "sync"

// Memo caches values that roles compute from a cluster's peers. The views of all its hosts share it. The zero value is
// ready to use, and it is safe for concurrent use.
type Memo struct{ values sync.Map }

// PerCluster returns the result of compute, calling it only once per cluster and key. Without it, a role that inspects
// every peer for every host would take quadratic time.
//
// Like a context key, the key should have a type private to the caller. It must contain everything that compute depends
// on apart from the peers. Callers share the result and must not modify it.
func PerCluster[K comparable, T any](v *View, key K, compute func() T) T {
	if v.Memo == nil {
		return compute()
	}
	stored, _ := v.Memo.values.Load(key)
	if known, ok := stored.(T); ok {
		return known
	}
	value := compute()
	v.Memo.values.Store(key, value)
	return value
}

// maxUnlike is the maximum number of peers that Unlike returns.
const maxUnlike = 10

// Unlike returns the first ten peers for which differs(peer) is true. The result is computed once per cluster and key.
func Unlike[K comparable](v *View, key K, differs func(Peer) bool) []Peer {
	return PerCluster(v, key, func() []Peer {
		var found []Peer
		for p := range v.Each("") {
			if differs(p) {
				found = append(found, p)
			}
			if len(found) == maxUnlike {
				break
			}
		}
		return found
	})
}

// ServersUnlike compares the data that a pgrun role publishes on each database host. It returns up to ten hosts whose
// data differs from this host's.
func (v *View) ServersUnlike(role string) []Peer {
	type published struct{ role, text string }
	own := string(v.Host.Told[role])
	return Unlike(v, published{role, own}, func(p Peer) bool {
		if string(p.Told[role]) == own {
			return false
		}
		_, serves := p.Door(DoorServer)
		return serves
	})
}
