package rest

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Side is the dynamic configuration's record of a cluster's role in a primary/standby pair of clusters.
type Side struct {
	Follows *struct{} `json:"standby_cluster"`
	Pause   bool      `json:"pause"`
	Own     struct {
		Region `json:"region"`
	} `json:"pgrun"`
}

// Standby reports whether the cluster follows another one and accepts no writes.
func (s Side) Standby() bool { return s.Follows != nil }

// Region is pgrun's part of that record. It is a stored format, which the partner cluster also reads.
type Region struct {
	Partner string `json:"partner"`
	// Epoch orders failovers: each one raises it to the current Unix time. A simple counter could tie with a failover that
	// this cluster has not seen. A primary is fenced when its partner is a primary with a higher epoch.
	Epoch int64 `json:"epoch"`
	// Promoted is the Unix time at which this cluster was last promoted.
	Promoted int64 `json:"promoted"`
	// Stopped is the shutdown checkpoint of the source in a switchover, and StoppedMS is when it last accepted writes.
	Stopped   string `json:"stopped"`
	StoppedMS int64  `json:"stopped_ms"`
	// Declined is the partner's shutdown checkpoint in a switchover that this cluster gave up. The cluster will never be
	// promoted at that checkpoint.
	Declined string `json:"declined"`
}

// Side returns the cluster's role in a primary/standby pair, as the member last read it from etcd.
func (a API) Side(ctx context.Context, r modules.Reader) (side Side, err error) {
	response, err := a.getPath(ctx, r, configPath)
	if err != nil {
		return side, err
	}
	if response.Status != statusOK {
		return side, newRefusal("reading the settings", response)
	}
	return side, json.Unmarshal(response.Body, &side)
}

// SideURLs returns the URLs at which the members report whether their cluster is the primary or the standby.
func SideURLs(members []runner.Peer) []string {
	return lists.Map(members, func(p runner.Peer) string { return Of(p).Address.URL(configPath) })
}

// Told is one member's response: its own status and its cluster's record. Both are at most one HA loop old.
type Told struct {
	Name string
	Node Node
	Side Side
}

// Answers holds the responses from a cluster's reachable members.
type Answers []Told

// Writer returns the member that accepts writes, and whether there is one.
func (all Answers) Writer() (Told, bool) {
	return all.Find(func(t Told) bool { return t.Node.TakesWrites() && t.Node.Up() })
}

// Find returns the first response that meets a condition, and whether there is one.
func (all Answers) Find(meets func(Told) bool) (Told, bool) {
	return lists.Find(all, meets)
}

// Standby reports whether the responses come from a standby cluster.
func (all Answers) Standby() bool {
	_, writes := all.Writer()
	_, follows := all.Find(func(t Told) bool { return t.Side.Standby() })
	return follows && !writes
}

// Epoch returns the highest epoch that any member reports. Each failover between clusters raises the epoch.
func (all Answers) Epoch() (highest int64) {
	for _, told := range all {
		highest = max(highest, told.Side.Own.Epoch)
	}
	return highest
}

// OwnSide queries this cluster's members for the cluster's role, primary or standby. It returns nil if the cluster is
// not part of a primary/standby pair.
func OwnSide(ctx context.Context, r modules.Reader, v *runner.View) Answers {
	if !cluster.Replicates(v) {
		return nil
	}
	return queryMembers(ctx, pki.FolderOf(v).Reader(r), v.Group("postgres"), modules.TLS{})
}

// OtherSide is like OwnSide, but queries the other cluster of the primary/standby pair.
func OtherSide(ctx context.Context, r modules.Reader, v *runner.View) Answers {
	return queryMembers(ctx, r, v.Partner().Group("postgres"), pki.FolderOf(v).PartnerTLS())
}

// Standby reports whether this cluster is a standby cluster at the moment.
func Standby(ctx context.Context, r modules.Reader, v *runner.View) bool {
	return OwnSide(ctx, r, v).Standby()
}

// RefuseStandby refuses if this is a standby cluster. It guards operations that need the primary cluster.
func RefuseStandby(ctx context.Context, o *runner.Observer) error {
	if !Standby(ctx, o, o.View) {
		return nil
	}
	return runner.Refusing("%s is a standby cluster, but this operation needs the primary cluster", o.Cluster).
		Next("select the primary cluster with --limit")
}

// Ask queries the given members of this cluster for the cluster's role, primary or standby.
func Ask(ctx context.Context, r modules.Reader, members []runner.Peer) Answers {
	return queryMembers(ctx, r, members, modules.TLS{})
}

func queryMembers(ctx context.Context, r modules.Reader, members []runner.Peer, partnerTLS modules.TLS) (all Answers) {
	responses := make([]Told, len(members))
	var asking sync.WaitGroup
	for i, p := range members {
		asking.Go(func() {
			api := Of(p)
			api.Deadline, api.partnerTLS = 3*time.Second, partnerTLS
			node, err := api.Node(ctx, r)
			if err == nil {
				responses[i] = Told{Name: p.Name, Node: node}
				responses[i].Side, _ = api.Side(ctx, r) // a primary counts even if it cannot reach etcd
			}
		})
	}
	asking.Wait()
	for _, one := range responses {
		if one.Name != "" {
			all = append(all, one)
		}
	}
	return all
}
