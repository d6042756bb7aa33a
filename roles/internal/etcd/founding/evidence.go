package founding

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Condition is the observed state of another member.
type Condition int

// The conditions. The zero value is a member that did not respond.
const (
	unreachable Condition = iota
	noData                // pgrun responds: the host has no data and is waiting, like this one
	Forming               // etcd runs, in a new cluster that has not had a quorum yet
	NoQuorum              // etcd runs with data, and has no quorum now
	Healthy               // etcd runs, and has a quorum
	foreign               // something other than etcd or pgrun responds
)

// Evidence is what was observed about another member.
type Evidence struct {
	Condition Condition
	// ClusterID and Listed are the cluster ID and the member list that a running etcd reports.
	ClusterID string
	Listed    []api.Member

	announcement announcement // of a member without data
	why          string       // the error, if the condition is unreachable or foreign
}

// isHarmless reports whether the member is known to hold no data of another cluster.
func (e Evidence) isHarmless() bool {
	return e.Condition == noData || e.Condition == Forming || e.Condition == Healthy
}

// String describes the member's state. In a message, the text follows the member's name.
func (e Evidence) String() string {
	switch e.Condition {
	case noData:
		return "has no data"
	case Forming:
		return "is bootstrapping the cluster"
	case NoQuorum:
		return "has no quorum"
	case Healthy:
		return "is healthy"
	case foreign:
		return "is not etcd: " + e.why
	default:
		return "does not respond: " + e.reason()
	}
}

func (e Evidence) reason() string { return cmp.Or(e.why, "not queried yet") }

// noDataPath is the URL path, on the peer port, at which a host announces that it has no data. etcd serves nothing at
// this path, so a response can only come from pgrun.
const noDataPath = "/pgrun/etcd/no-data"

// announcement is the response of a host without data. Other versions of pgrun read it, so the JSON names must not
// change.
type announcement struct {
	Cluster  string   `json:"cluster"`
	Host     string   `json:"host"`
	Founders string   `json:"founders"`         // the initial-cluster that it would bootstrap
	Record   string   `json:"marker,omitempty"` // the ID of the cluster that it was a member of
	Seen     []string `json:"seen"`             // the members that it has seen to hold no data of another cluster
	// KnowsDatabase is set if the host knows of a Patroni that has data of this cluster.
	KnowsDatabase bool `json:"database,omitempty"`
}

// Gather queries other members concurrently and returns their states by member name.
func Gather(ctx context.Context, get api.Sender, cluster string, others []Member) map[string]Evidence {
	var (
		all   = make(map[string]Evidence, len(others))
		lock  sync.Mutex
		group sync.WaitGroup
	)
	for _, m := range others {
		group.Go(func() {
			e := probeMember(ctx, get, cluster, m)
			lock.Lock()
			defer lock.Unlock()
			all[m.Name] = e
		})
	}
	group.Wait()
	return all
}

func probeMember(ctx context.Context, get api.Sender, cluster string, m Member) Evidence {
	response, err := get(ctx,
		modules.Request{URL: m.Peer.URL(noDataPath), Deadline: api.ShortDeadline, TLS: pki.TLS(m.Peer)})
	if err != nil {
		return Evidence{why: err.Error()}
	}
	if response.Status == 200 {
		return readAnnouncement(response.Body, cluster, m)
	}
	// A member that has just started returns an empty member list until it has replayed its log. A healthy member has
	// finished the replay, so check the health before reading the list.
	healthy := api.New(get, m.Client).Health(ctx) == nil
	id, listed, err := api.PeerMembers(ctx, get, m.Peer)
	if err == nil && !healthy && isForming(listed) {
		if err = modules.Pause(ctx, logReplayTime); err == nil {
			id, listed, err = api.PeerMembers(ctx, get, m.Peer)
		}
	}
	if refusal := (*api.Refusal)(nil); errors.As(err, &refusal) {
		return Evidence{Condition: foreign, why: err.Error()}
	}
	if err != nil {
		return Evidence{why: err.Error()}
	}
	e := Evidence{Condition: NoQuorum, ClusterID: api.Hex(id), Listed: listed}
	switch {
	case healthy:
		e.Condition = Healthy
	case isForming(listed):
		e.Condition = Forming
	}
	return e
}

// logReplayTime is an upper bound on how long a member that has just started needs before it lists the others.
const logReplayTime = time.Second

// isForming reports whether the member list belongs to a cluster that has never had a quorum.
func isForming(listed []api.Member) bool { return !slices.ContainsFunc(listed, api.Member.Started) }

// Announcements are validated because they appear in messages, next to commands that operators paste.
var (
	clusterID      = regexp.MustCompile(`^[0-9a-f]{0,16}$`)
	initialCluster = regexp.MustCompile(`^[A-Za-z0-9._:/=,\[\]-]*$`)
)

func readAnnouncement(body []byte, cluster string, m Member) Evidence {
	var a announcement
	switch err := json.Unmarshal(body, &a); {
	case err != nil:
		return Evidence{Condition: foreign, why: "the response is not from pgrun: " + err.Error()}
	case !clusterID.MatchString(a.Record) || !initialCluster.MatchString(a.Founders):
		return Evidence{Condition: foreign, why: "the response is not from pgrun"}
	case a.Cluster != cluster || a.Host != m.Name:
		return Evidence{Condition: foreign, why: fmt.Sprintf("%s of cluster %s responds at %s", a.Host, a.Cluster, m.Peer)}
	}
	return Evidence{Condition: noData, announcement: a}
}

// Member is a host in the inventory group etcd.
type Member struct {
	Name   string
	Client runner.Address
	Peer   runner.Address
}

// InitialCluster formats members for etcd's initial-cluster setting.
func InitialCluster(members []Member) string {
	parts := lists.Map(members, func(m Member) string { return m.Name + "=" + m.Peer.String() })
	slices.Sort(parts)
	return strings.Join(parts, ",")
}

// InitialClusterOf formats the members of a running cluster for initial-cluster. A member that has never started has no
// name in etcd, so its inventory name is used.
func InitialClusterOf(listed []api.Member, inventory []Member) (string, error) {
	var parts []string
	for _, l := range listed {
		if len(l.PeerURLs) == 0 {
			return "", errors.New("the running cluster lists a member without an address")
		}
		name, client := l.Name, runner.Address{}
		for _, m := range inventory {
			client = m.Client
			if l.At(m.Peer) {
				name = m.Name
			}
		}
		if name == "" {
			return "", fmt.Errorf("the running cluster waits for a member at %s that the inventory does not name: remove "+
				"that member with `%s member remove %x`", l.PeerURLs[0], api.Ctl(client), l.ID)
		}
		for _, url := range l.PeerURLs {
			parts = append(parts, name+"="+url)
		}
	}
	slices.Sort(parts)
	return strings.Join(parts, ","), nil
}

func withoutNames(members []Member, names ...string) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return slices.Contains(names, m.Name) })
}

// RecordFolder is the directory with the membership records of all clusters.
const RecordFolder = "/var/lib/pgrun"

// Record is a host's membership record: it names the etcd cluster in which the host has been a healthy member. The
// record outlives etcd's data, so that a host that lost its data is not mistaken for a new one.
type Record struct {
	ClusterID string `json:"cluster_id"`
	Member    string `json:"member"`
}

// RecordPath returns the path of the membership record, the file that names the etcd cluster that this host has joined.
func RecordPath(cluster string) string { return RecordFolder + "/etcd-" + cluster + ".json" }

// ReadRecord returns this host's membership record for a cluster, or an empty record if there is none.
func ReadRecord(ctx context.Context, r modules.Reader, cluster string) (Record, error) {
	text, err := r.ReadFile(ctx, RecordPath(cluster), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return Record{}, nil
	}
	if err != nil {
		return Record{}, err
	}
	var k Record
	if err := json.Unmarshal(text, &k); err != nil || k.ClusterID == "" {
		return Record{}, fmt.Errorf("%s cannot be read (%v): it records which etcd cluster this host was a member of; "+
			"repair the file, or remove it if the host was never a member", RecordPath(cluster), err)
	}
	return k, nil
}

// File returns the step that writes the membership record.
func (k Record) File(cluster string) modules.File {
	text, err := json.Marshal(k)
	if err != nil {
		panic(err) // two strings always marshal
	}
	return modules.File{
		Path: RecordPath(cluster), Content: string(text) + "\n", Attributes: modules.Root(0o644), IsMarker: true,
	}
}
