package runner

import "time"

// KeyChange is a key of the inventory whose value differs from the one that was last applied.
type KeyChange struct {
	// Key is the path from the section on. An entry of a list is named if it has a name: postgres.roles[app].password.
	Key string `json:"key"`
	// Kind is empty if only the key's costs are known, as on hosts without a revision.
	Kind ChangeKind `json:"kind,omitempty"`
	// Old and New are the values as YAML on one line. They are empty for a key that is not set, and for a secret.
	Old string `json:"old,omitempty"`
	New string `json:"new,omitempty"`
	// Default is the value of the key while it is not set, if the role has one.
	Default string `json:"default,omitempty"`
	// IsSecret is set if the values are withheld.
	IsSecret bool `json:"secret,omitempty"`
	// Hosts are those for which the key has changed. It is empty if that is all hosts of the run that have the section.
	Hosts []string `json:"hosts,omitempty"`
	Costs []Cost   `json:"costs,omitempty"`
	// Since is the number of the revision that the key is compared with.
	Since int `json:"since,omitempty"`
}

// ChangeKind says how a key has changed: "added", "changed" or "removed".
type ChangeKind string

// Cost is a consequence of a changed key that the operator should know of before it is applied.
type Cost struct {
	// Key is as in KeyChange. It may name a whole list or mapping.
	Key  string   `json:"key"`
	Kind CostKind `json:"kind"`
	// Text says what happens, with numbers: "deletes 11 full backups, 2026-10-04 to 2026-12-13".
	Text string `json:"text"`
	// Outage is how long clients cannot write, or EndlessOutage.
	Outage time.Duration `json:"-"`
}

// CostKind is the kind of harm that a change does.
type CostKind string

// The kinds of costs.
const (
	CostRestart    CostKind = "restart"    // a service restarts
	CostClients    CostKind = "clients"    // clients are cut off
	CostBackups    CostKind = "backups"    // backups are deleted, or no longer kept up
	CostData       CostKind = "data"       // a database or another object is dropped
	CostDurability CostKind = "durability" // a confirmed commit is less safe
)
