package queries

import (
	"context"

	"github.com/pgrun/pgrun/runner/consult"
)

// Limits asks for each connection limit that the application has reached, or nearly.
const Limits consult.Query[Reached] = "client-limits"

// Reached describes the limits of a host.
type Reached map[LimitKind]string

// LimitKind says which of a host's clients a limit keeps out.
type LimitKind string

// The kinds of limits.
const (
	MemberLimit   LimitKind = "member"   // all who connect to this member
	BalancerLimit LimitKind = "balancer" // all who write through this balancer
	PoolerLimit   LimitKind = "pooler"   // those of this balancer's pooler
)

// Limit is an entry of an answer to Limits.
type Limit struct {
	Host, What string
	Kind       LimitKind
}

func (l Limit) String() string { return l.Host + ": " + l.What }

// ListLimits returns the limits that may explain why pgrun's own client got no connection.
func ListLimits(ctx context.Context, c consult.Controller) (limits []Limit) {
	answers, _ := Limits.Ask(ctx, c) // without an explanation, the client's own error stands
	for _, a := range answers {
		for _, kind := range []LimitKind{MemberLimit, BalancerLimit, PoolerLimit} {
			if what := a.Value[kind]; what != "" {
				limits = append(limits, Limit{Host: a.Host, What: what, Kind: kind})
			}
		}
	}
	return limits
}
