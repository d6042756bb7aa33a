package etcdtest

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/readonly"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
)

// request has the parameters of all calls.
type request struct {
	ID       uint64    `json:"ID,string"`
	PeerURLs []string  `json:"peerURLs"`
	Learner  bool      `json:"isLearner"`
	Target   uint64    `json:"targetID,string"`
	TTL      int64     `json:"TTL,string"`
	Key      []byte    `json:"key"`
	End      []byte    `json:"range_end"`
	Value    []byte    `json:"value"`
	Lease    api.Lease `json:"lease,string"`
	// Serializable is set for a read that needs no quorum.
	Serializable bool           `json:"serializable"`
	Compare      []api.KeyValue `json:"compare"`
	Success      []struct {
		Put *api.KeyValue `json:"request_put"` // nil: the key is deleted
	} `json:"success"`
}

// Serve responds as the member at the request's address.
func (c *Cluster) Serve(r modules.Request) (*modules.Response, error) {
	u, err := url.Parse(r.URL)
	if err != nil {
		return nil, err
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.serveMember(c.findMember(func(m *Member) bool {
		return strings.Contains(m.PeerURLs[0], "//"+u.Hostname()+
			":")
	}), u.Path, r.Body)
}

// ServeAs responds as the named member, whatever the request's address.
func (c *Cluster) ServeAs(name string, r modules.Request) (*modules.Response, error) {
	u, err := url.Parse(r.URL)
	if err != nil {
		return nil, err
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.serveMember(c.Member(name), u.Path, r.Body)
}

// Send is an api.Sender for clients that do not run on a fake host.
func (c *Cluster) Send(_ context.Context, r modules.Request) (*modules.Response, error) {
	return c.Serve(r)
}

func (c *Cluster) serveMember(m *Member, path string, body []byte) (*modules.Response, error) {
	switch {
	case m == nil || !m.Up:
		return nil, errors.New("connection refused")
	case path == "/members":
		return c.peerList(m), nil
	case path == "/health":
		return c.healthResponse(m), nil
	case !strings.HasPrefix(path, "/v3/"):
		return jsonResponse(404, "404 page not found"), nil
	}
	var in request
	if err := json.Unmarshal(body, &in); err != nil {
		return jsonResponse(400, map[string]string{"error": err.Error()}), nil
	}
	if !c.Quorum() && !in.Serializable {
		return jsonResponse(503, map[string]string{"error": "etcdserver: no leader"}), nil
	}
	if !readonly.IsReadingPost("http://etcd" + path) {
		c.Calls = append(c.Calls, path)
	}
	c.expireLeases()
	out, err := c.handleCall(m, path, in)
	if err != nil {
		return jsonResponse(400, map[string]string{"error": "etcdserver: " + err.Error()}), nil
	}
	if out == nil {
		out = map[string]any{}
	}
	out["header"] = map[string]string{"cluster_id": formatID(c.ID), "member_id": formatID(m.ID),
		"revision": strconv.FormatInt(c.revision, 10)}
	return jsonResponse(200, out), nil
}

func (c *Cluster) healthResponse(m *Member) *modules.Response {
	if !c.Quorum() {
		return jsonResponse(503, map[string]string{"health": "false"})
	}
	m.Replays = 0
	return jsonResponse(200, map[string]string{"health": "true"})
}

func (c *Cluster) peerList(m *Member) *modules.Response {
	list := c.membersJSON(func(id uint64) any { return id })
	if m.Replays > 0 {
		m.Replays--
		list = list[:0]
	}
	response := jsonResponse(200, list)
	response.Header["X-Etcd-Cluster-ID"] = strconv.FormatUint(c.ID, 16)
	return response
}

func (c *Cluster) handleCall(m *Member, path string, in request) (map[string]any, error) {
	switch path {
	case "/v3/kv/range":
		return map[string]any{"kvs": c.keyRange(in.Key, in.End)}, nil
	case "/v3/kv/put":
		c.putKey(api.KeyValue{Key: in.Key, Value: in.Value, Lease: in.Lease})
		return nil, nil
	case "/v3/kv/deleterange":
		delete(c.keys, string(in.Key))
		return nil, nil
	case "/v3/kv/txn":
		return c.compareAndSwap(in.Compare[0], in.Success[0].Put), nil
	case "/v3/lease/grant":
		return map[string]any{"ID": formatID(uint64(c.grantLease(time.Duration(in.TTL) * time.Second))),
			"TTL": strconv.FormatInt(in.TTL, 10)}, nil
	case "/v3/lease/keepalive":
		return map[string]any{"result": c.keepAlive(api.Lease(in.ID))}, nil
	case "/v3/lease/revoke":
		delete(c.leases, api.Lease(in.ID))
		c.expireLeases()
		return nil, nil
	}
	return c.handleMemberCall(m, path, in)
}

func (c *Cluster) compareAndSwap(known api.KeyValue, kv *api.KeyValue) map[string]any {
	switch there := c.keyRange(known.Key, nil); {
	case c.keys[string(known.Key)].Revision != known.Revision:
		return map[string]any{"responses": []any{map[string]any{"response_range": map[string]any{"kvs": there}}}}
	case kv == nil:
		delete(c.keys, string(known.Key))
	default:
		c.putKey(*kv)
	}
	return map[string]any{"succeeded": true}
}

func (c *Cluster) keepAlive(id api.Lease) map[string]string {
	l, lives := c.leases[id]
	if !lives {
		return map[string]string{"ID": formatID(uint64(id))}
	}
	l.end = time.Now().Add(l.ttl)
	c.leases[id] = l
	return map[string]string{"ID": formatID(uint64(id)), "TTL": strconv.Itoa(int(l.ttl.Seconds()))}
}

func jsonResponse(status int, body any) *modules.Response {
	text, err := json.Marshal(body)
	if err != nil {
		panic(err) // maps of strings always marshal
	}
	return &modules.Response{Status: status, Header: map[string]string{}, Body: text}
}

func formatID(id uint64) string { return strconv.FormatUint(id, 10) }
