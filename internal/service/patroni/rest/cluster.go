package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/identity"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Cluster is the response of GET /cluster: the cluster state as a member reads it from etcd.
type Cluster struct {
	Members    []Member        `json:"members"`
	Pause      bool            `json:"pause"`
	Switchover json.RawMessage `json:"scheduled_switchover"`
}

// Member is a member's entry in etcd, which is at most loop_wait old.
type Member struct {
	Name           string          `json:"name"`
	Role           string          `json:"role"`
	State          string          `json:"state"`
	API            string          `json:"api_url"` // of GET /patroni
	Port           int             `json:"port"`    // of PostgreSQL; 0 means unknown
	Timeline       int             `json:"timeline"`
	Lag            Lag             `json:"lag"`
	PendingRestart bool            `json:"pending_restart"`
	Restart        json.RawMessage `json:"scheduled_restart"`
	Tags           map[string]any  `json:"tags"`
}

// Member returns a member by name.
func (c Cluster) Member(name string) (Member, bool) {
	return lists.Find(c.Members, func(m Member) bool { return m.Name == name })
}

// Leaders returns the names of the members that hold the leader lock.
func (c Cluster) Leaders() []string {
	var names []string
	for _, m := range c.Members {
		if m.HoldsLock() {
			names = append(names, m.Name)
		}
	}
	return names
}

// Leader returns the name of the one leader; "" when there is none or several.
func (c Cluster) Leader() string {
	if names := c.Leaders(); len(names) == 1 {
		return names[0]
	}
	return ""
}

// Names returns the names of all members.
func (c Cluster) Names() []string {
	return lists.Map(c.Members, func(m Member) string { return m.Name })
}

// HoldsLock reports whether the member holds the leader lock. This includes a standby leader, which accepts no writes.
func (m Member) HoldsLock() bool { return m.Role == "leader" || m.Role == "standby_leader" }

// Runs reports whether a leader's server is running. A standby leader has the state "streaming" or "in archive
// recovery" instead of "running".
func (m Member) Runs() bool {
	return m.State == "running" ||
		m.Role == "standby_leader" && (m.State == "streaming" || m.State == "in archive recovery")
}

// Standby reports whether the cluster has a standby leader.
func (c Cluster) Standby() bool {
	return slices.ContainsFunc(c.Members, func(m Member) bool { return m.Role == "standby_leader" })
}

// Synchronous reports whether commits may wait for the member.
func (m Member) Synchronous() bool { return m.Role == "sync_standby" || m.InQuorum() }

// InQuorum reports whether the member is a quorum standby.
func (m Member) InQuorum() bool { return m.Role == "quorum_standby" }

// Copies reports whether the member is being cloned.
func (m Member) Copies() bool { return m.State == creatingReplica }

// Streams reports whether a replica is up and receiving WAL. Patroni before 3.0.4 does not report "streaming", so the
// leader's WAL senders are checked too.
func (m Member) Streams(senders []Sender) bool {
	return m.State == "streaming" ||
		m.State == "running" && slices.Contains(senders, Sender{Name: m.Name, State: "streaming"})
}

// Lag is how far a replica is behind, in bytes; -1 means unknown.
type Lag int64

// UnmarshalJSON also accepts the string "unknown".
func (l *Lag) UnmarshalJSON(text []byte) error {
	var bytes int64
	if err := json.Unmarshal(text, &bytes); err != nil {
		*l = -1
		return nil
	}
	*l = Lag(bytes)
	return nil
}

func (l Lag) String() string {
	if l < 0 {
		return "of unknown length"
	}
	return fmt.Sprintf("of %d bytes", int64(l))
}

// Scheduled describes a scheduled switchover, or returns "" if there is none. pgrun must not start its own switchover
// meanwhile, because that would replace the scheduled one.
func (c Cluster) Scheduled() string {
	if !isSet(c.Switchover) {
		return ""
	}
	var s struct{ At, From, To string }
	if json.Unmarshal(c.Switchover, &s) != nil {
		return "a switchover is scheduled"
	}
	text := "a switchover"
	if s.From != "" {
		text += " from " + naming.Shown(s.From)
	}
	if s.To != "" {
		text += " to " + naming.Shown(s.To)
	}
	text += " is scheduled"
	if _, err := time.Parse(time.RFC3339, s.At); err == nil {
		text += " for " + s.At
	}
	return text
}

// Scheduled returns Patroni's description of the member's scheduled restart, or "" if there is none.
func (m Member) Scheduled() string {
	if !isSet(m.Restart) {
		return ""
	}
	return string(m.Restart)
}

func isSet(value json.RawMessage) bool { return len(value) > 0 && string(value) != "null" }

// RefuseMoved refuses to change the PostgreSQL port of a running cluster, or to turn off the TLS of its REST API.
func RefuseMoved(ctx context.Context, r modules.Reader, v *runner.View) error {
	// Members would switch one at a time as they restart. Meanwhile a balancer would reach only some servers, and for a
	// while would not reach the leader.
	for _, p := range append([]runner.Peer{v.Host}, v.Group("postgres")...) {
		api := Of(p)
		api.Deadline = 2 * time.Second // short, because the members are queried sequentially
		if c, err := api.Cluster(ctx, r); err == nil {
			return c.refuseMovedPort(v)
		}
		if api.Address.Scheme == "https" {
			continue
		}
		api.Address.Scheme = "https"
		if _, err := api.Cluster(ctx, r); err == nil {
			return identity.Compare(identity.Identity{Rest: api.Address}, identity.Identity{Name: p.Name, Rest: Of(p).Address})
		}
	}
	// No Patroni responds, so there is no running cluster to protect.
	return nil
}

func (c Cluster) refuseMovedPort(v *runner.View) error {
	for _, p := range v.Group("postgres") {
		known, ok := PublishedBy(p)
		m, _ := c.Member(p.Name)
		refusal := identity.Compare(identity.Identity{Port: m.Port},
			identity.Identity{Name: p.Name, Port: known.PostgresPort})
		if ok && refusal != nil {
			return refusal
		}
	}
	return nil
}
