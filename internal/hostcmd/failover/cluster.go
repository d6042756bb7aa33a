package failover

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
	"github.com/pgrun/pgrun/internal/pg/dcsvalue"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/runner"
)

// The keys below the cluster's prefix. pgrun's own are among Patroni's, so that one request reads them all, and so that
// whatever resets Patroni's state resets them too.
const (
	leaderKey     = "leader"
	syncKey       = "sync"
	failoverKey   = "failover"
	membersPrefix = "members/"
	termKey       = "pgrun/term"
	releaseKey    = "pgrun/release"
	reportsPrefix = "pgrun/reports/"
)

// cluster is the content of etcd at one revision.
type cluster struct {
	rules.State
	keys     map[string]api.KeyValue
	revision int64
	holder   string // of the leader key
	members  map[string]memberKey
	settings settings
}

// memberKey is what a Patroni publishes about its member.
type memberKey struct {
	ConnURL     string `json:"conn_url"`
	APIURL      string `json:"api_url"`
	Role, State string
	Version     string
	Timeline    int
	Tags        collationTag
	lease       api.Lease
}

// collationTag has pgcollation.Tag.
type collationTag struct {
	Differs string `json:"collation_differs"`
}

// address returns HOST:PORT of the member's server, or "".
func (k memberKey) address() string {
	u, err := url.Parse(k.ConnURL)
	if err != nil {
		return ""
	}
	return u.Host
}

func isPrimaryRole(role string) bool { return role == "primary" || role == "master" }

// settings is a part of Patroni's dynamic configuration.
type settings struct {
	slotSettings
	Pause   dcsvalue.Scalar
	TTL     dcsvalue.Scalar
	Mode    dcsvalue.Scalar            `json:"synchronous_mode"`
	MaxLag  dcsvalue.Scalar            `json:"maximum_lag_on_failover"`
	Standby map[string]json.RawMessage `json:"standby_cluster"`
}

func (s settings) ttl() time.Duration { return time.Duration(s.TTL.ParseInt(30)) * time.Second }

// isAutomatic reports whether Patroni itself would replace a lost primary.
func (s settings) isAutomatic() bool { return !s.Pause.IsOn() && len(s.Standby) == 0 }

// syncValue is /sync as Patroni stores it. Patroni 3 has no quorum: all its voters confirm each commit.
type syncValue struct {
	Leader string  `json:"leader"`
	Voters *string `json:"sync_standby"`
	Quorum int     `json:"quorum"`
}

func parseSync(text []byte) rules.Sync {
	var stored syncValue
	_ = json.Unmarshal(text, &stored) // Patroni too takes any other value for an empty one
	sync := rules.Sync{Leader: stored.Leader, Quorum: stored.Quorum}
	if stored.Voters != nil {
		sync.Voters = strings.FieldsFunc(*stored.Voters, func(r rune) bool { return r == ',' || r == ' ' })
	}
	return sync
}

func formatSync(sync rules.Sync) []byte {
	stored := syncValue{Leader: sync.Leader, Quorum: sync.Quorum}
	if len(sync.Voters) > 0 {
		stored.Voters = new(strings.Join(sync.Voters, ","))
	}
	return marshal(stored)
}

// marshal is for this package's records, which JSON can always represent.
func marshal[T syncValue | rules.Term | handover | report | holdPatch | CollationRecord](record T) []byte {
	text, _ := json.Marshal(record)
	return text
}

func (m *member) prefix() string { return "/" + strings.Trim(m.Namespace+"/"+m.Scope, "/") + "/" }

func (m *member) key(name string) []byte { return []byte(m.prefix() + name) }

// procedureKey holds the state of an unfinished procedure, whichever it is.
const procedureKey = "restore"

// ownKey returns a key that pgrun's runs write.
func (m *member) ownKey(name string) []byte { return []byte("/pgrun/" + m.Scope + "/" + name) }

// readCluster needs etcd's quorum, so unlike Patroni's cache it is never stale.
func (m *member) readCluster(ctx context.Context) (*cluster, error) {
	list, revision, err := m.etcd.Snapshot(ctx, m.key(""))
	if err != nil {
		return nil, fmt.Errorf("cannot read etcd: %w", err)
	}
	c := &cluster{keys: map[string]api.KeyValue{}, revision: revision, members: map[string]memberKey{}}
	for _, kv := range list {
		name := strings.TrimPrefix(string(kv.Key), m.prefix())
		c.keys[name] = kv
		if name, isMember := strings.CutPrefix(name, membersPrefix); isMember {
			key := memberKey{lease: kv.Lease}
			_ = json.Unmarshal(kv.Value, &key) // a key that Patroni did not write has no fields
			c.members[name] = key
		}
	}
	c.holder = string(c.keys[leaderKey].Value)
	_ = json.Unmarshal(c.keys["config"].Value, &c.settings) // what is missing has Patroni's default
	_ = json.Unmarshal(c.keys[termKey].Value, &c.Term)      // it is missing before the first promotion
	c.setSync(c.keys[syncKey])
	return c, nil
}

func (c *cluster) setSync(kv api.KeyValue) {
	c.Sync, c.IsSyncNewer = parseSync(kv.Value), kv.Revision > c.keys[termKey].Revision
}

// tenure identifies the present holder's possession of the leader key.
func (c *cluster) tenure() int64 { return c.keys[leaderKey].Revision }

// leaderPosition returns the last position that a leader has published.
func (c *cluster) leaderPosition() wal.LSN {
	var status struct{ Optime wal.LSN }
	_ = json.Unmarshal(c.keys["status"].Value, &status) // without it no member lags
	return status.Optime
}

// write stores keys, unless the leader key, /sync or the term has changed since c was read.
func (m *member) write(ctx context.Context, c *cluster, puts ...api.KeyValue) (isWritten bool, err error) {
	var unchanged []api.KeyValue
	for _, name := range []string{leaderKey, syncKey, termKey} {
		unchanged = append(unchanged, api.KeyValue{Key: m.key(name), Revision: c.keys[name].Revision})
	}
	return m.etcd.PutAll(ctx, unchanged, puts)
}

// appendSync adds a write of /sync. Even with the same value, that makes a former leader's next compare-and-swap fail,
// with which it would go on without its voters.
func (m *member) appendSync(puts []api.KeyValue, sync rules.Sync) []api.KeyValue {
	if sync.Leader == "" {
		return puts
	}
	return append(puts, api.KeyValue{Key: m.key(syncKey), Value: formatSync(sync)})
}

// handover says why the leader key did not expire. It is written together with that key.
type handover struct {
	Format release.Format `json:"format"`
	From   string         `json:"from"`
	Reason Reason         `json:"reason"`
	// IsForced means that the operator accepts a promotion without a proof.
	IsForced bool `json:"forced,omitempty"`
	// Named is the member that the operator has chosen, if any.
	Named string `json:"named,omitempty"`
}

// release returns how the holder got the leader key, or the zero value if it won an election.
func (c *cluster) release() (r handover) {
	if kv := c.keys[releaseKey]; kv.Revision == c.tenure() {
		_ = json.Unmarshal(kv.Value, &r) // it is only an explanation
	}
	return r
}

// handOver puts another member's name into the leader key, on that member's lease. Its Patroni then runs the proof
// without an election, and a former leader's Patroni demotes its server.
func (m *member) handOver(ctx context.Context, c *cluster, to string, why handover) (isWritten bool, err error) {
	lease := c.members[to].lease
	if lease == 0 {
		return false, fmt.Errorf("%s has no running Patroni", to)
	}
	why.From = cmp.Or(why.From, c.holder, c.LastLeader())
	puts := m.appendSync([]api.KeyValue{
		{Key: m.key(leaderKey), Value: []byte(to), Lease: lease}, {Key: m.key(releaseKey), Value: marshal(why)},
	}, c.TrustedSync())
	if c.Term.Leader != "" && !c.IsSyncNewer { // /sync is only written again, so it must not become the newer key
		puts = append(puts, api.KeyValue{Key: m.key(termKey), Value: c.keys[termKey].Value})
	}
	return m.write(ctx, c, puts...)
}

// isInProcedure reports whether a procedure such as a restore is rearranging the members. An import, and a major
// upgrade that only keeps a replica for its rollback, last for days and leave the members alone.
func (m *member) isInProcedure(ctx context.Context) (bool, error) {
	kv, exists, err := m.etcd.Get(ctx, m.ownKey(procedureKey))
	if !exists {
		return false, err
	}
	var stored struct{ Journal runner.Journal }
	_ = json.Unmarshal(kv.Value, &stored) // an unknown procedure counts
	return stored.Journal.Procedure != "import" && len(stored.Journal.Parked) == 0, nil
}
