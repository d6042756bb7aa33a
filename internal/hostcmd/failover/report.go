package failover

import (
	"context"
	"encoding/json"

	"github.com/pgrun/pgrun/internal/host/release"
)

// Reason says why a leader key is released early. It completes "the leader key of db1 was released early: ".
type Reason string

// The reasons.
const (
	ReasonSilent     Reason = "its host did not respond"
	ReasonCrashed    Reason = "PostgreSQL crashed there"
	ReasonNoLogins   Reason = "PostgreSQL accepted no connections"
	ReasonDiskHung   Reason = "its disk hung"
	ReasonRequested  Reason = "failover.yml was run"
	ReasonSuperseded Reason = "a promotion had ended its timeline"
)

// report is what a member's watch tells the others about the holder of the leader key. The watches have no port of
// their own, and a healthy cluster has no reports.
type report struct {
	Format release.Format `json:"format"`
	Tenure int64          `json:"tenure"`
	// Reason is why the holder does not serve: a vote for releasing its key. The holder itself reports a hung disk.
	Reason Reason `json:"reason,omitempty"`
	// HasLeft means that the member receives WAL from no other member than the holder.
	HasLeft         bool `json:"has_left,omitempty"`
	IsReplayStopped bool `json:"replay_stopped,omitempty"`
}

// reportOf returns a member's report about the present holder, or the zero value.
func (c *cluster) reportOf(name string) report {
	var r report
	if json.Unmarshal(c.keys[reportsPrefix+name].Value, &r) != nil || r.Tenure != c.tenure() {
		return report{}
	}
	return r
}

// publish stores this member's report, or deletes it if it has nothing to say. The report expires with the member.
func (m *member) publish(ctx context.Context, c *cluster, r report) error {
	name := reportsPrefix + m.Name
	if r == (report{}) {
		if _, exists := c.keys[name]; !exists {
			return nil
		}
		return m.etcd.Delete(ctx, m.key(name))
	}
	r.Tenure = c.tenure()
	_, err := m.etcd.Put(ctx, m.key(name), marshal(r), c.members[m.Name].lease)
	return err
}
