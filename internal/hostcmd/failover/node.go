package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
	"github.com/pgrun/pgrun/internal/pg/dcsvalue"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/modules"
)

// node is a member's live state, from GET /patroni.
type node struct {
	Role, State string
	Timeline    int
	WAL         struct {
		Received wal.LSN `json:"received_location"`
		Replayed wal.LSN `json:"replayed_location"`
	} `json:"xlog"`
	Senders []sender `json:"replication"`
	Tags    struct {
		collationTag
		NoFailover dcsvalue.Scalar
		Priority   dcsvalue.Scalar `json:"failover_priority"`
	}
	HasNoWatchdog bool `json:"watchdog_failed"`
}

type sender struct {
	Name  string `json:"application_name"`
	State string
}

// isReplica reports whether the server runs in recovery, and has reported its position.
func (n node) isReplica() bool { return n.Role == "replica" && n.Timeline > 0 && n.WAL.Replayed > 0 }

func (n node) position() rules.Position {
	return rules.Position{Timeline: n.Timeline, LSN: max(n.WAL.Received, n.WAL.Replayed)}
}

// describeReplica applies the conditions of Patroni's election, which a handover skips.
func (c *cluster) describeReplica(name string, n node) rules.Replica {
	r := rules.Replica{Name: name, Position: n.position(), Priority: int(n.Tags.Priority.ParseInt(1))}
	r.SortsDifferently = n.Tags.Differs != ""
	r.Backlog = int64(r.Position.LSN - n.WAL.Replayed)
	lag := int64(c.leaderPosition()) - int64(r.Position.LSN)
	r.CanLead = n.State == "running" && !n.Tags.NoFailover.IsOn() && r.Priority > 0 && !n.HasNoWatchdog &&
		lag <= c.settings.MaxLag.ParseInt(1<<20) && !c.reportOf(name).IsReplayStopped
	return r
}

func (w *webClient) readNode(ctx context.Context, apiURL string) (n node, err error) {
	response, err := w.send(ctx, modules.Request{Method: http.MethodGet, URL: apiURL})
	if err != nil {
		return n, err
	}
	if err := json.Unmarshal(response.Body, &n); err != nil {
		return n, fmt.Errorf("GET %s: %w", apiURL, err)
	}
	return n, nil
}

// listReplicas returns the running replicas among the named members. It leaves out the holder of the leader key, which
// may be silent.
func (m *member) listReplicas(ctx context.Context, c *cluster, isWanted func(name string) bool) []rules.Replica {
	var replicas []rules.Replica
	var lock sync.Mutex
	var group sync.WaitGroup
	for name, key := range c.members {
		if name == c.holder || !isWanted(name) {
			continue
		}
		group.Go(func() {
			if n, err := m.web.readNode(ctx, key.APIURL); err == nil && n.isReplica() {
				lock.Lock()
				defer lock.Unlock()
				replicas = append(replicas, c.describeReplica(name, n))
			}
		})
	}
	group.Wait()
	return replicas
}

func (m *member) ownURL(path string) string {
	if m.RestAPI.CertFile != "" {
		return "https://" + m.RestAPI.Address + path
	}
	return "http://" + m.RestAPI.Address + path
}

// wakePatroni makes this host's Patroni run its HA loop now, by a patch that changes nothing.
func (m *member) wakePatroni(ctx context.Context) {
	_ = m.patchConfig(ctx, []byte(`{"pgrun_absent":null}`)) // otherwise the loop runs after loop_wait
}

func (m *member) patchConfig(ctx context.Context, patch []byte) error {
	response, err := m.web.send(ctx, modules.Request{
		Method: http.MethodPatch, URL: m.ownURL("/config"), Body: patch,
		User: m.RestAPI.Authentication.Username, Password: m.RestAPI.Authentication.Password,
	})
	if err == nil && response.Status != http.StatusOK {
		return fmt.Errorf("PATCH /config: status %d", response.Status)
	}
	return err
}

// listFollowers returns the members that stream from the node.
func (n node) listFollowers() (names []string) {
	for _, s := range n.Senders {
		if slices.Contains([]string{"streaming", "catchup"}, s.State) {
			names = append(names, s.Name)
		}
	}
	return names
}
