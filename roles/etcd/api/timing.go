package api

import "github.com/pgrun/pgrun/runner"

// Timing is how soon the members miss their leader, in milliseconds.
type Timing struct {
	HeartbeatInterval int `json:",omitempty"`
	ElectionTimeout   int `json:",omitempty"`
}

// TimingOf returns the timing of a member. Members tell it only where they are at several sites.
func TimingOf(p runner.Peer) Timing {
	timing, _ := runner.Published[Timing](p, "etcd")
	return timing
}
