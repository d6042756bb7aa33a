package consult

import "context"

// Limits is the action that reports a fact for each connection limit that the application has reached, or nearly. The
// fact is named after its LimitKind.
const Limits = "client-limits"

// LimitKind says which of a host's clients a limit keeps out.
type LimitKind string

// The kinds of limits.
const (
	MemberLimit   LimitKind = "member"   // all who connect to this member
	BalancerLimit LimitKind = "balancer" // all who write through this balancer
	PoolerLimit   LimitKind = "pooler"   // those of this balancer's pooler
)

// Limit is a fact of Limits.
type Limit struct {
	Host, What string
	Kind       LimitKind
}

func (l Limit) String() string { return l.Host + ": " + l.What }

// ListLimits returns the limits that may explain why pgrun's own client got no connection.
func (c Controller) ListLimits(ctx context.Context) (limits []Limit) {
	answers, _ := c.Hosts(ctx, Limits) // without an explanation, the client's own error stands
	for _, a := range answers {
		for _, kind := range []LimitKind{MemberLimit, BalancerLimit, PoolerLimit} {
			if what := a.Facts[string(kind)]; what != "" {
				limits = append(limits, Limit{Host: a.Host, What: what, Kind: kind})
			}
		}
	}
	return limits
}
