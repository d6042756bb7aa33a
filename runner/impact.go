package runner

import "time"

// Ability is a set of the things that a cluster is for.
type Ability int

// The abilities, in the order in which `pgrun status` shows them.
const (
	Writes   Ability = 1 << iota // clients can write
	Reads                        // clients can read
	Failover                     // the cluster survives the loss of its leader
	Restore                      // the cluster can be restored to the present
)

// Impact is the state of a cluster as a client or a restore would meet it.
type Impact struct {
	Writes   Verdict `json:"writes"`
	Reads    Verdict `json:"reads"`
	Failover Verdict `json:"failover"`
	Restore  Verdict `json:"restore"`
}

// Verdict says whether a cluster has one ability.
type Verdict struct {
	State VerdictState `json:"state"`
	Why   string       `json:"why,omitempty"`
	// Until is the latest moment that can be restored.
	Until time.Time `json:"until,omitzero"`
	// LockSeconds is set during a failover. It is the time after which the lost leader's lock expires.
	LockSeconds int `json:"lock_seconds,omitempty"`
}

// VerdictState is the short form of a Verdict: "yes", "partly", "no" or "unknown".
type VerdictState string
