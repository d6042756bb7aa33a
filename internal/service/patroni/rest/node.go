package rest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// creatingReplica is the state of a member whose data is being copied.
const creatingReplica = "creating replica"

// Node is the response of GET /patroni: a member's own current status.
type Node struct {
	State          string         `json:"state"`
	Role           string         `json:"role"`
	ServerVersion  int            `json:"server_version"`
	Timeline       int            `json:"timeline"`
	Started        string         `json:"postmaster_start_time"`
	PendingRestart bool           `json:"pending_restart"`
	Reason         map[string]any `json:"pending_restart_reason"` // by setting; Patroni 3 gives none
	Senders        []Sender       `json:"replication"`
	Replication    string         `json:"replication_state"` // on a replica: streaming, in archive recovery, or ""
	Pause          bool           `json:"pause"`
	Tags           map[string]any `json:"tags"`
	WAL            Positions      `json:"xlog"`
	// System is the database system identifier, which PostgreSQL generates at bootstrap.
	System  string `json:"database_system_identifier"`
	Patroni struct {
		Version string `json:"version"`
		Scope   string `json:"scope"`
		Name    string `json:"name"` // "" in older versions
	} `json:"patroni"`
}

// dropReverted removes from the pending-restart list the settings that were changed and then changed back. PostgreSQL
// still marks them as pending a restart, although a restart would change nothing.
func (n *Node) dropReverted() {
	if len(n.Reason) == 0 {
		return
	}
	maps.DeleteFunc(n.Reason, func(_ string, reason any) bool {
		values, _ := reason.(map[string]any)
		before, known := values["old_value"].(string)
		return known && before == values["new_value"]
	})
	n.PendingRestart = len(n.Reason) > 0
}

// Sender is a WAL sender: a replica as seen by its upstream server.
type Sender struct {
	Name  string `json:"application_name"`
	State string `json:"state"`
}

// TakesWrites reports whether the server is a primary; Patroni 3 calls it master.
func (n Node) TakesWrites() bool { return n.Role == "primary" || n.Role == "master" }

// HoldsLock reports whether the server is the leader: a primary or a standby leader.
func (n Node) HoldsLock() bool { return n.TakesWrites() || n.Role == "standby_leader" }

// Up reports whether PostgreSQL runs.
func (n Node) Up() bool { return n.State == "running" || n.State == "streaming" }

// Copies reports whether the member is being cloned.
func (n Node) Copies() bool { return n.State == creatingReplica }

// SendsTo reports whether a replica streams from this member.
func (n Node) SendsTo(name string) bool {
	return slices.Contains(n.Senders, Sender{Name: name, State: "streaming"})
}

// On reports whether a tag is true, as Patroni interprets it.
func On(tag any) bool { return Meaning(tag) == "on" }

// VersionText returns a server version number as PostgreSQL shows it: 17.5.
func VersionText(version int) string {
	if version == 0 {
		return "none"
	}
	return fmt.Sprintf("%d.%d", version/10000, version%10000)
}

// Snapshot holds the responses of all members at one moment.
type Snapshot struct {
	Clusters map[string]Cluster // by responding member
	Nodes    map[string]Node
	// Silent holds the errors of members that did not respond or cannot read etcd (NoEtcdError).
	Silent map[string]error
}

// NoEtcdError is the error for a member that responds but cannot read etcd.
type NoEtcdError struct{ Err error }

func (e *NoEtcdError) Error() string { return e.Err.Error() }

func (e *NoEtcdError) Unwrap() error { return e.Err }

// TakeSnapshot queries all members concurrently, and corrects stale lags (see FreshenLags).
func TakeSnapshot(ctx context.Context, r modules.Reader, members []runner.Peer) Snapshot {
	type answer struct {
		member  string
		cluster Cluster
		node    Node
		err     error
	}
	members = slices.DeleteFunc(slices.Clone(members), func(p runner.Peer) bool { return p.Parked })
	answers := make(chan answer, len(members))
	for _, p := range members {
		go func() {
			a := answer{member: p.Name}
			if a.node, a.err = Of(p).Node(ctx, r); a.err == nil {
				if a.cluster, a.err = Of(p).Cluster(ctx, r); a.err != nil {
					a.err = &NoEtcdError{a.err}
				}
			}
			answers <- a
		}()
	}
	s := Snapshot{Clusters: map[string]Cluster{}, Nodes: map[string]Node{}, Silent: map[string]error{}}
	for range members {
		a := <-answers
		if a.err != nil {
			s.Silent[a.member] = a.err
			continue
		}
		s.Clusters[a.member], s.Nodes[a.member] = a.cluster, a.node
	}
	s.FreshenLags()
	return s
}

// PortClosed reports whether some member's host is reachable but nothing listens on its REST API port.
func (s Snapshot) PortClosed() bool {
	for _, err := range s.Silent {
		if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) {
			return true
		}
	}
	return false
}

// Senders returns the WAL senders of all members.
func (s Snapshot) Senders() []Sender {
	var all []Sender
	for _, n := range s.Nodes {
		all = append(all, n.Senders...)
	}
	return all
}

// Positions are a server's WAL positions. A primary sets Location; a replica or a standby leader sets the other two.
type Positions struct {
	Location int64 `json:"location"`
	Received int64 `json:"received_location"`
	Replayed int64 `json:"replayed_location"`
}

// leaderPosition returns the end of a leader's WAL, or 0 if it is unknown.
func (n Node) leaderPosition() int64 {
	if n.HoldsLock() && !n.TakesWrites() {
		return max(n.WAL.Received, n.WAL.Replayed)
	}
	return n.WAL.Location
}

// FreshenLags recomputes each replica's lag from its own and the leader's live positions, and uses the result if it is
// smaller than the lag in etcd. The lag in etcd is up to loop_wait old, so a WAL segment switch, as during a backup,
// looks like a lag of 16 MB.
func (s Snapshot) FreshenLags() {
	for _, c := range s.Clusters {
		end := s.Nodes[c.Leader()].leaderPosition()
		for i, m := range c.Members {
			own := s.Nodes[m.Name].WAL
			if has := max(own.Received, own.Replayed); has > 0 && end > 0 {
				c.Members[i].Lag = min(m.Lag, Lag(max(end-has, 0)))
			}
		}
	}
}
