// Package etcdtest is an in-memory etcd cluster for testing roles that query etcd.
package etcdtest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/runner"
)

// Cluster is a fake etcd cluster. Tests use its fields for setup and assertions; while other goroutines use the
// cluster, access them through Locked.
type Cluster struct {
	ID      uint64
	Members []*Member
	Leader  uint64   // 0 if there is no leader
	Calls   []string // the paths of the calls that changed something

	lock     sync.Mutex
	revision int64
	keys     map[string]api.KeyValue
	leases   map[api.Lease]lease
	granted  api.Lease // the lease granted most recently
}

// Member is one member of the cluster.
type Member struct {
	api.Member
	Up      bool
	Applied uint64 // the last entry of the log that it has applied
	Version string
	Size    int64    // of the database, in bytes
	Errors  []string // that the member reports, such as alarms
	// Replays simulates a member that is still replaying its log after a start: the member answers this many more requests
	// with an empty member list. A health check ends the replay.
	Replays int
}

// New returns a fake etcd cluster. Members that are marked as started are up, and the last of them is the leader.
func New(members ...api.Member) *Cluster {
	c := &Cluster{ID: 0xc1, keys: map[string]api.KeyValue{}, leases: map[api.Lease]lease{}}
	for _, m := range members {
		c.Members = append(c.Members, &Member{Member: m, Up: m.Started(), Applied: 1000, Version: "3.5.16"})
		if m.Started() {
			c.Leader = m.ID
		}
	}
	return c
}

// Three returns db1, db2 and db3 at the addresses 10.0.0.1 to 10.0.0.3. Only the members named in started are marked as
// having started before.
func Three(started ...string) []api.Member {
	var members []api.Member
	for i, name := range []string{"db1", "db2", "db3"} {
		m := api.Member{ID: uint64(i + 1), Name: name, PeerURLs: []string{fmt.Sprintf("http://10.0.0.%d:2380", i+1)}}
		if slices.Contains(started, name) {
			m.ClientURLs = []string{fmt.Sprintf("http://10.0.0.%d:2379", i+1)}
		}
		members = append(members, m)
	}
	return members
}

// Client returns a client that tries the members in order.
func (c *Cluster) Client() api.Client {
	var endpoints []runner.Address
	for _, m := range c.Members {
		for _, url := range m.ClientURLs {
			if a, err := runner.ParseAddress(url); err == nil {
				endpoints = append(endpoints, a)
			}
		}
	}
	return api.New(c.Send, endpoints...)
}

// Locked runs a function while requests are blocked.
func (c *Cluster) Locked(do func()) {
	c.lock.Lock()
	defer c.lock.Unlock()
	do()
}

// Member returns the member with a name, or nil.
func (c *Cluster) Member(name string) *Member {
	return c.findMember(func(m *Member) bool { return m.Name == name })
}

// At returns the member with a peer URL, or nil.
func (c *Cluster) At(peerURL string) *Member {
	return c.findMember(func(m *Member) bool { return m.PeerURLs[0] == peerURL })
}

func (c *Cluster) findMember(is func(*Member) bool) *Member {
	found, _ := lists.Find(c.Members, is)
	return found
}

// Quorum reports whether a majority of the voters is running.
func (c *Cluster) Quorum() bool {
	up, all := 0, 0
	for _, m := range c.Members {
		if m.Learner {
			continue
		}
		all++
		if m.Up {
			up++
		}
	}
	return up > all/2
}

// Start simulates the start of a member. Once there is a quorum, one member becomes the leader, and all running members
// register their client URLs.
func (c *Cluster) Start(name, peerURL string) {
	if m := c.At(peerURL); m != nil {
		m.Name, m.Up = name, true
	}
	if !c.Quorum() {
		return
	}
	for _, m := range c.Members {
		if m.Up {
			m.ClientURLs = []string{strings.Replace(m.PeerURLs[0], ":2380", ":2379", 1)}
		}
	}
	if c.Leader == 0 {
		c.Leader = c.Members[0].ID
	}
}

type lease struct {
	ttl time.Duration
	end time.Time
}

// Put writes a key and returns the revision. Unless lease is 0, the key expires with the lease.
func (c *Cluster) Put(key, value string, lease api.Lease) int64 {
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.putKey(api.KeyValue{Key: []byte(key), Value: []byte(value), Lease: lease})
}

func (c *Cluster) putKey(kv api.KeyValue) int64 {
	c.revision++
	kv.Revision = c.revision
	c.keys[string(kv.Key)] = kv
	return c.revision
}

// Value returns the value of a key, "" when there is none.
func (c *Cluster) Value(key string) string {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.expireLeases()
	return string(c.keys[key].Value)
}

// Keys returns all keys, sorted.
func (c *Cluster) Keys() []string {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.expireLeases()
	return slices.Sorted(maps.Keys(c.keys))
}

// Grant returns a new lease.
func (c *Cluster) Grant(ttl time.Duration) api.Lease {
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.grantLease(ttl)
}

func (c *Cluster) grantLease(ttl time.Duration) api.Lease {
	c.granted++
	c.leases[c.granted] = lease{ttl, time.Now().Add(ttl)}
	return c.granted
}

// EndLeases expires all leases immediately.
func (c *Cluster) EndLeases() {
	c.lock.Lock()
	defer c.lock.Unlock()
	clear(c.leases)
	c.expireLeases()
}

// expireLeases deletes expired leases and their keys.
func (c *Cluster) expireLeases() {
	maps.DeleteFunc(c.leases, func(_ api.Lease, l lease) bool { return !time.Now().Before(l.end) })
	maps.DeleteFunc(c.keys, func(_ string, kv api.KeyValue) bool {
		_, lives := c.leases[kv.Lease]
		return kv.Lease != 0 && !lives
	})
}

// keyRange returns the keys in the range [from, to). If the range has no end, it returns only the start key.
func (c *Cluster) keyRange(from, to []byte) []api.KeyValue {
	list := []api.KeyValue{}
	for _, key := range slices.Sorted(maps.Keys(c.keys)) {
		kv := c.keys[key]
		if bytes.Equal(kv.Key, from) || bytes.Compare(kv.Key, from) > 0 && bytes.Compare(kv.Key, to) < 0 {
			list = append(list, kv)
		}
	}
	return list
}

func (c *Cluster) handleMemberCall(m *Member, path string, in request) (map[string]any, error) {
	byID := c.findMember(func(m *Member) bool { return m.ID == in.ID })
	switch path {
	case "/v3/maintenance/status":
		return map[string]any{
			"version": m.Version, "leader": formatID(c.Leader), "isLearner": m.Learner,
			"raftIndex": formatID(m.Applied), "raftAppliedIndex": formatID(m.Applied), "dbSize": strconv.FormatInt(m.Size,
				10), "errors": m.Errors,
		}, nil
	case "/v3/maintenance/transfer-leadership":
		c.Leader = in.Target
		return nil, nil
	case "/v3/cluster/member/list":
		return map[string]any{"members": c.membersJSON(func(id uint64) any { return formatID(id) })}, nil
	case "/v3/cluster/member/add":
		return nil, c.addMember(in)
	}
	if byID == nil {
		return nil, errors.New("member not found")
	}
	switch path {
	case "/v3/cluster/member/remove":
		c.Members = slices.DeleteFunc(c.Members, func(m *Member) bool { return m == byID })
	case "/v3/cluster/member/update":
		byID.PeerURLs = in.PeerURLs
	case "/v3/cluster/member/promote":
		return nil, byID.promote()
	default:
		return nil, errors.New("no such call: " + path)
	}
	return nil, nil
}

func (c *Cluster) addMember(in request) error {
	if slices.ContainsFunc(c.Members, func(m *Member) bool { return m.Learner }) {
		return errors.New("too many learner members in cluster")
	}
	c.Members = append(c.Members,
		&Member{Member: api.Member{ID: 99, PeerURLs: in.PeerURLs, Learner: in.Learner}, Applied: 1000})
	return nil
}

func (m *Member) promote() error {
	switch {
	case !m.Learner:
		return errors.New("can only promote a learner member")
	case !m.Up:
		return errors.New("can only promote a learner member which is in sync with leader")
	}
	m.Learner = false
	return nil
}

// membersJSON returns the member list for a JSON response. id encodes the member IDs.
func (c *Cluster) membersJSON(id func(uint64) any) []map[string]any {
	list := []map[string]any{}
	for _, m := range c.Members {
		list = append(list, map[string]any{
			"ID": id(m.ID), "name": m.Name, "peerURLs": m.PeerURLs, "clientURLs": m.ClientURLs, "isLearner": m.Learner,
		})
	}
	return list
}
