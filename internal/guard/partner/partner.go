// Package partner decides which of two partners, a source and its standby cluster, has superseded the other. Starts,
// failovers, rejoins, the fencing timer and the controller all ask Compare.
package partner

// Side is what is known of one cluster of a pair. It may be stopped, so the decision rests on its record, which is
// part of Patroni's dynamic configuration, and not on which servers run.
type Side struct {
	Name string
	// Primary is the member that accepts writes now; "" for none.
	Primary string
	// HasRecord is false if no member could be asked for the record. The fields below are then empty.
	HasRecord bool
	IsStandby bool
	// Epoch is raised by each failover to this cluster.
	Epoch int64
	// Partner is the cluster that the record pairs this one with.
	Partner string
}

// Verdict is how a cluster stands to its partner.
type Verdict string

// The verdicts.
const (
	// Unknown means that nothing is known of one side, or that both are standby clusters, as during a switchover.
	Unknown Verdict = "unknown"
	// Leads and Follows mean that one side is the primary cluster, and the other its standby cluster.
	Leads   Verdict = "leads"
	Follows Verdict = "follows"
	// Supersedes and Superseded mean that both are primary clusters, and that one has taken over from the other.
	Supersedes Verdict = "supersedes"
	Superseded Verdict = "superseded"
	// Tied means that both are primary clusters, and that no failover orders them. Only the operator can choose.
	Tied Verdict = "tied"
)

// Compare returns how own stands to other. Only two primary clusters are ordered by their epochs: that of a standby
// cluster may be higher than that of a source which was restored on new hosts.
func Compare(own, other Side) Verdict {
	switch {
	case own.isPrimary() && other.isStandby():
		return Leads
	case own.isStandby() && other.isPrimary():
		return Follows
	case !own.isPrimary() || !other.isPrimary():
		return Unknown
	case own.hasTakenOverFrom(other):
		return Supersedes
	case other.hasTakenOverFrom(own):
		return Superseded
	}
	return Tied
}

func (s Side) isPrimary() bool { return s.Primary != "" || s.HasRecord && !s.IsStandby }

func (s Side) isStandby() bool { return s.Primary == "" && s.HasRecord && s.IsStandby }

func (s Side) hasTakenOverFrom(other Side) bool {
	// An epoch from a failover with a third cluster says nothing of this pair.
	isPaired := s.Partner == "" || s.Partner == other.Name
	return s.HasRecord && other.HasRecord && isPaired && s.Epoch > other.Epoch
}

// Merge adds another view of the same cluster, such as that of one more member. A member that was down may have an
// old record, so the highest epoch counts.
func (s Side) Merge(view Side) Side {
	if s.Primary == "" {
		s.Primary = view.Primary
	}
	isNewer := !s.HasRecord || view.Epoch > s.Epoch || view.Epoch == s.Epoch && view.IsStandby
	// A record that names the cluster itself came with a copy of the partner's data.
	if view.HasRecord && isNewer && view.Partner != s.Name {
		s.HasRecord, s.IsStandby, s.Epoch, s.Partner = true, view.IsStandby, view.Epoch, view.Partner
	}
	return s
}
