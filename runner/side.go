package runner

// Side is the current state of a cluster that has a partner (its standby or source cluster). The controller queries
// both clusters, since they may be unable to reach each other.
type Side struct {
	// Primary is the host that accepts writes; "" for none.
	Primary string `json:"primary,omitempty"`
	// Epoch increases with each failover between the two clusters.
	Epoch int64 `json:"epoch,omitempty"`
	// Partner is the cluster that the record names; "" if there is no record. A stopped cluster has one too.
	Partner string `json:"partner,omitempty"`
	// Standby is set if the record says that the cluster follows its partner.
	Standby bool `json:"standby,omitempty"`
	// Settings holds the primary's server settings, in a run with the scope BothSides.
	Settings map[string]string `json:"settings,omitempty"`
}
