package queries

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/runner/consult"
)

// Holders asks a member or its pooler who has the most connections: see KeepLargest.
const Holders consult.Query[[]Holder] = "connection-holders"

// Holder is the connections of one application.
type Holder struct {
	Address, Role, Application string
	Count, Idle                int
	IsPooled                   bool
	Host                       string `json:"-"` // that has reported it
}

// KeepLargest returns the holders that are worth an answer.
func KeepLargest(list []Holder) []Holder {
	const maxHolders = 10
	slices.SortStableFunc(list, func(a, b Holder) int { return cmp.Compare(b.Count, a.Count) })
	return list[:min(len(list), maxHolders)]
}

// FindHolder returns who has the most connections from an address to one of the hosts. Count is 0 if nobody is known.
func FindHolder(ctx context.Context, c consult.Controller, from netip.Addr, hosts []string) (largest Holder) {
	answers, _ := Holders.Ask(ctx, c) // the limit is reported without them too
	for _, a := range answers {
		for _, h := range a.Value {
			if h.Address == from.String() && slices.Contains(hosts, a.Host) && h.Count > largest.Count {
				largest = h
				largest.Host = a.Host
			}
		}
	}
	return largest
}
