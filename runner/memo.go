package runner

import "sync"

// Memo keeps what roles have computed from the peers of one cluster, for the views of all its hosts.
// The zero value is ready to use, also by several goroutines.
type Memo struct{ values sync.Map }

// PerCluster returns what compute returns, and calls it once for all hosts of the cluster that ask with an
// equal key. A role that looked at every peer for every host would take the square of the hosts.
//
// The key is of a type of the caller's own, as that of a context's value. It holds all that compute
// depends on beside the peers. Callers share the result, and must not change it.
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

// mostUnlike is how many peers that differ from a host are worth a message each.
const mostUnlike = 10

// Unlike returns the first ten peers for which differs is true. It looks once for each key, as PerCluster does.
func Unlike[K comparable](v *View, key K, differs func(Peer) bool) []Peer {
	return PerCluster(v, key, func() []Peer {
		var found []Peer
		for p := range v.Each("") {
			if differs(p) {
				found = append(found, p)
			}
			if len(found) == mostUnlike {
				break
			}
		}
		return found
	})
}

// ServersUnlike returns the first database hosts whose role publishes something else than this host's.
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
