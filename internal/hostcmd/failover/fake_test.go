package failover

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const fakePrefix = "/service/demo/"

// fakeCluster is etcd and the REST APIs of the members l, a and b, in memory. Unlike etcdtest, it keeps old revisions.
type fakeCluster struct {
	t        *testing.T
	lock     sync.Mutex
	writes   []api.KeyValue
	revision int64
	// compacted is the oldest revision that can still be read.
	compacted int64
	nodes     map[string]string // what GET /patroni returns. Other members are down
	// beforeTransaction runs once, between a command's look at etcd and its write.
	beforeTransaction func()
}

// newFakeCluster returns a cluster that l leads on timeline 1.
func newFakeCluster(t *testing.T, mode, sync string) *fakeCluster {
	f := &fakeCluster{t: t, nodes: map[string]string{}}
	f.put("config", `{"ttl":20,"synchronous_mode":`+mode+`}`)
	for _, name := range []string{"l", "a", "b"} {
		f.put(membersPrefix+name, `{"api_url":"http://`+name+`/patroni"}`)
	}
	f.put(leaderKey, "l")
	f.put(termKey, `{"format":1,"leader":"l"}`)
	f.put(syncKey, sync)
	return f
}

func (f *fakeCluster) member(name string) *member {
	m := &member{out: io.Discard, web: &webClient{http.Client{Transport: f}}}
	m.Namespace, m.Scope, m.Name, m.PostgreSQL.DataDir = "service", "demo", name, f.t.TempDir()
	m.etcd = api.New(f.serveEtcd, runner.Address{Scheme: "http", Host: netip.MustParseAddrPort("127.0.0.1:1")})
	return m
}

func (f *fakeCluster) read() *cluster {
	c, err := f.member("").readCluster(f.t.Context())
	if err != nil {
		f.t.Fatal(err)
	}
	return c
}

func (f *fakeCluster) put(name, value string) {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.revision++
	f.writes = append(f.writes,
		api.KeyValue{Key: []byte(fakePrefix + name), Value: []byte(value), Lease: 1, Revision: f.revision})
}

// runReplica has a member report a position on timeline 1, and the members that stream from it.
func (f *fakeCluster) runReplica(name string, lsn int, followers ...string) {
	n := node{Role: "replica", State: "running", Timeline: 1}
	if err := json.Unmarshal([]byte(`{"replayed_location":`+strconv.Itoa(lsn)+`}`), &n.WAL); err != nil {
		f.t.Fatal(err)
	}
	for _, follower := range followers {
		n.Senders = append(n.Senders, sender{follower, "streaming"})
	}
	text, _ := json.Marshal(n)
	f.lock.Lock()
	defer f.lock.Unlock()
	f.nodes[name] = string(text)
}

func (f *fakeCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	text, runs := f.nodes[r.URL.Host]
	if !runs {
		return nil, errors.New("connection refused")
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(text))}, nil
}

type etcdRequest struct {
	Key      []byte
	End      []byte `json:"range_end"`
	Revision int64  `json:"revision,string"`
	Compare  []api.KeyValue
	Success  []struct {
		Put api.KeyValue `json:"request_put"`
	}
}

type etcdResponse struct {
	Header struct {
		Revision int64 `json:"revision,string"`
	} `json:"header"`
	KVs       []api.KeyValue `json:"kvs"`
	Succeeded bool           `json:"succeeded"`
}

func (f *fakeCluster) serveEtcd(_ context.Context, r modules.Request) (*modules.Response, error) {
	var in etcdRequest
	if err := json.Unmarshal(r.Body, &in); err != nil {
		return nil, err
	}
	isTransaction := strings.HasSuffix(r.URL, "/txn")
	if interfere := f.beforeTransaction; isTransaction && interfere != nil {
		f.beforeTransaction = nil
		interfere()
	}
	f.lock.Lock()
	defer f.lock.Unlock()
	var out etcdResponse
	switch {
	case isTransaction:
		out.Succeeded = f.transact(in)
	case !strings.HasSuffix(r.URL, "/range"):
		return nil, errors.New("the fake has no " + r.URL)
	case in.Revision != 0 && in.Revision < f.compacted:
		return &modules.Response{Status: 400, Body: []byte(`{"error":"required revision has been compacted"}`)}, nil
	default:
		out.KVs = f.list(in)
	}
	out.Header.Revision = f.revision
	body, err := json.Marshal(out)
	return &modules.Response{Status: http.StatusOK, Body: body}, err
}

func (f *fakeCluster) list(in etcdRequest) (list []api.KeyValue) {
	for _, kv := range slices.Backward(f.writes) {
		isWanted := bytes.Equal(kv.Key, in.Key) || in.End != nil && bytes.HasPrefix(kv.Key, in.Key)
		isListed := slices.ContainsFunc(list, func(later api.KeyValue) bool { return bytes.Equal(later.Key, kv.Key) })
		if isWanted && !isListed && (in.Revision == 0 || kv.Revision <= in.Revision) {
			list = append(list, kv)
		}
	}
	return list
}

func (f *fakeCluster) transact(in etcdRequest) bool {
	for _, known := range in.Compare {
		if now := append(f.list(etcdRequest{Key: known.Key}), api.KeyValue{}); now[0].Revision != known.Revision {
			return false
		}
	}
	f.revision++
	for _, operation := range in.Success {
		operation.Put.Revision = f.revision
		f.writes = append(f.writes, operation.Put)
	}
	return true
}
