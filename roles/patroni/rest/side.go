package rest

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Side is what the dynamic configuration records of a cluster that has a standby cluster, or is one.
type Side struct {
	Follows *struct{} `json:"standby_cluster"`
	Pause   bool      `json:"pause"`
	Own     struct {
		Region `json:"region"`
	} `json:"pgrun"`
}

// Standby reports whether the cluster follows another one, and takes no writes.
func (s Side) Standby() bool { return s.Follows != nil }

// Region is pgrun's part of that record. It is a stored format, which the other side reads too.
type Region struct {
	Partner string `json:"partner"`
	// Epoch rises with each failover, to its time in seconds since 1970: a count could tie with one that this side
	// has not heard of. A primary is fenced when its partner is a primary with a higher epoch.
	Epoch int64 `json:"epoch"`
	// Promoted is when this side last began to take writes, in seconds since 1970.
	Promoted int64 `json:"promoted"`
	// Stopped is the shutdown checkpoint of a source that hands over, and StoppedMS when it took its last writes.
	Stopped   string `json:"stopped"`
	StoppedMS int64  `json:"stopped_ms"`
	// Declined is a checkpoint of the other side at which this one will never be promoted.
	Declined string `json:"declined"`
}

// Side returns the record as the member has last read it.
func (a API) Side(ctx context.Context, r modules.Reader) (side Side, err error) {
	response, err := a.ask(ctx, r, configPath)
	if err != nil {
		return side, err
	}
	if response.Status != statusOK {
		return side, refusal("reading the settings", response)
	}
	return side, json.Unmarshal(response.Body, &side)
}

// SideURLs returns where members tell it.
func SideURLs(members []runner.Peer) (urls []string) {
	for _, p := range members {
		urls = append(urls, Of(p).Address.URL(configPath))
	}
	return urls
}

// Told is what one member says of itself and of its side. Each is as old as the member's last loop at most.
type Told struct {
	Name string
	Node Node
	Side Side
}

// Answers are those of a side's members that gave one.
type Answers []Told

// Writer returns the member that takes writes, and whether there is one.
func (all Answers) Writer() (Told, bool) {
	return all.Find(func(t Told) bool { return t.Node.TakesWrites() && t.Node.Up() })
}

// Find returns the first answer that meets a condition, and whether there is one.
func (all Answers) Find(meets func(Told) bool) (Told, bool) {
	for _, told := range all {
		if meets(told) {
			return told, true
		}
	}
	return Told{}, false
}

// Standby reports whether the side is a standby cluster.
func (all Answers) Standby() bool {
	_, writes := all.Writer()
	_, follows := all.Find(func(t Told) bool { return t.Side.Standby() })
	return follows && !writes
}

// Epoch returns the highest that a member knows.
func (all Answers) Epoch() (most int64) {
	for _, told := range all {
		most = max(most, told.Side.Own.Epoch)
	}
	return most
}

// OwnSide asks the members of this cluster. A cluster that is no side of two is not asked.
func OwnSide(ctx context.Context, r modules.Reader, v *runner.View) Answers {
	if !cluster.Replicates(v) {
		return nil
	}
	return askSide(ctx, pki.FolderOf(v).Reader(r), v.Group("postgres"), "")
}

// OtherSide asks the members of the partner.
func OtherSide(ctx context.Context, r modules.Reader, v *runner.View) Answers {
	return askSide(ctx, r, v.Partner().Group("postgres"), pki.FolderOf(v).Sides())
}

// Standby reports whether this cluster is a standby cluster at the moment.
func Standby(ctx context.Context, r modules.Reader, v *runner.View) bool {
	return OwnSide(ctx, r, v).Standby()
}

// RefuseStandby refuses what only the side that takes writes can do.
func RefuseStandby(ctx context.Context, o *runner.Observer) error {
	if !Standby(ctx, o, o.View) {
		return nil
	}
	return runner.Refusing("%s is a standby cluster, and this is for the side that takes writes", o.Cluster).
		Next("choose that side with --limit")
}

// Ask asks some members of this cluster.
func Ask(ctx context.Context, r modules.Reader, members []runner.Peer) Answers {
	return askSide(ctx, r, members, "")
}

func askSide(ctx context.Context, r modules.Reader, members []runner.Peer, authority string) (all Answers) {
	told := make([]Told, len(members))
	var asking sync.WaitGroup
	for i, p := range members {
		asking.Go(func() {
			api := Of(p)
			api.Deadline, api.authority = 3*time.Second, authority
			node, err := api.Node(ctx, r)
			if err == nil {
				told[i] = Told{Name: p.Name, Node: node}
				told[i].Side, _ = api.Side(ctx, r) // a primary counts also without its etcd
			}
		})
	}
	asking.Wait()
	for _, one := range told {
		if one.Name != "" {
			all = append(all, one)
		}
	}
	return all
}
