package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/patroni/internal/identity"
	"github.com/pgrun/pgrun/runner"
)

// Cluster is GET /cluster: what a member reads in etcd.
type Cluster struct {
	Members    []Member        `json:"members"`
	Pause      bool            `json:"pause"`
	Switchover json.RawMessage `json:"scheduled_switchover"`
}

// Member is a member as it described itself in etcd, at most loop_wait ago.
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
	i := slices.IndexFunc(c.Members, func(m Member) bool { return m.Name == name })
	if i < 0 {
		return Member{}, false
	}
	return c.Members[i], true
}

// Leaders returns the names of the members that lead.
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

// Names are those of all members.
func (c Cluster) Names() []string {
	var names []string
	for _, m := range c.Members {
		names = append(names, m.Name)
	}
	return names
}

// Leads reports whether the member holds the leader lock.
//
// Deprecated: Use HoldsLock.
func (m Member) Leads() bool { return m.HoldsLock() }

// HoldsLock reports whether the member holds the leader lock. The leader of a standby cluster does, and takes
// no writes.
func (m Member) HoldsLock() bool { return m.Role == "leader" || m.Role == "standby_leader" }

// Runs reports whether the server of a leader runs. That of a standby cluster tells how it gets its WAL instead.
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

// InQuorum reports whether commits wait for some members, of which this is one.
func (m Member) InQuorum() bool { return m.Role == "quorum_standby" }

// Copies reports whether the member's data is being copied.
func (m Member) Copies() bool { return m.State == creatingReplica }

// Streams reports whether a replica is up and receives WAL. Patroni before
// 3.0.4 does not report that it streams: there the senders of the leader show
// it.
func (m Member) Streams(senders []Sender) bool {
	return m.State == "streaming" || m.State == "running" && slices.Contains(senders, Sender{Name: m.Name, State: "streaming"})
}

// Lag is how far a replica is behind, in bytes; -1 means unknown.
type Lag int64

// UnmarshalJSON takes the text "unknown" too.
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

// Scheduled describes the switchover that somebody has scheduled; "" means none.
// One that pgrun asks for meanwhile would replace it, so no other may go on
// beside it.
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

// Scheduled returns the restart of the member that somebody has scheduled, as
// Patroni describes it; "" means none.
func (m Member) Scheduled() string {
	if !isSet(m.Restart) {
		return ""
	}
	return string(m.Restart)
}

func isSet(value json.RawMessage) bool { return len(value) > 0 && string(value) != "null" }

// RefuseMoved refuses a new port while members listen on the old one. A member
// takes a new port when it restarts, one after the other. Meanwhile clients behind a
// balancer would find some servers and not others, and for a while no leader. So it is
// with members that begin to speak TLS, or end it. Where no Patroni answers, there is no
// cluster to lose.
func RefuseMoved(ctx context.Context, r modules.Reader, v *runner.View) error {
	for _, p := range append([]runner.Peer{v.Host}, v.Group("postgres")...) {
		api := Of(p)
		api.Deadline = 2 * time.Second // for each, one after the other
		if c, err := api.Cluster(ctx, r); err == nil {
			return c.refuseMovedPort(v)
		}
		api.Address.Scheme = map[string]string{"http": "https", "https": "http"}[api.Address.Scheme]
		if _, err := api.Cluster(ctx, r); err == nil {
			return identity.Compare(identity.Identity{Rest: api.Address}, identity.Identity{Name: p.Name, Rest: Of(p).Address})
		}
	}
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
