package etcdtest

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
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
	// Serializable is set for a question that one member answers alone.
	Serializable bool           `json:"serializable"`
	Compare      []api.KeyValue `json:"compare"`
	Success      []struct {
		Put *api.KeyValue `json:"request_put"` // nil: the key is deleted
	} `json:"success"`
}

// Serve answers as the member at the address of the request.
func (c *Cluster) Serve(r modules.Request) (*modules.Response, error) {
	u, err := url.Parse(r.URL)
	if err != nil {
		return nil, err
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.serve(c.find(func(m *Member) bool { return strings.Contains(m.PeerURLs[0], "//"+u.Hostname()+":") }), u.Path, r.Body)
}

// ServeAs answers as the member with a name, wherever the request goes.
func (c *Cluster) ServeAs(name string, r modules.Request) (*modules.Response, error) {
	u, err := url.Parse(r.URL)
	if err != nil {
		return nil, err
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.serve(c.Member(name), u.Path, r.Body)
}

// Send is an api.Sender for clients that are on no host.
func (c *Cluster) Send(_ context.Context, r modules.Request) (*modules.Response, error) {
	return c.Serve(r)
}

func (c *Cluster) serve(m *Member, path string, body []byte) (*modules.Response, error) {
	switch {
	case m == nil || !m.Up:
		return nil, errors.New("connection refused")
	case path == "/members":
		return c.peerList(m), nil
	case path == "/health":
		return c.health(m), nil
	case !strings.HasPrefix(path, "/v3/"):
		return answer(404, "404 page not found"), nil
	}
	var in request
	if err := json.Unmarshal(body, &in); err != nil {
		return answer(400, map[string]string{"error": err.Error()}), nil
	}
	if !c.Quorum() && !in.Serializable {
		return answer(503, map[string]string{"error": "etcdserver: no leader"}), nil
	}
	if !modules.ReadOnlyPost("http://etcd" + path) {
		c.Calls = append(c.Calls, path)
	}
	c.expire()
	out, err := c.call(m, path, in)
	if err != nil {
		return answer(400, map[string]string{"error": "etcdserver: " + err.Error()}), nil
	}
	if out == nil {
		out = map[string]any{}
	}
	out["header"] = map[string]string{"cluster_id": text(c.ID), "member_id": text(m.ID), "revision": strconv.FormatInt(c.revision, 10)}
	return answer(200, out), nil
}

func (c *Cluster) health(m *Member) *modules.Response {
	if !c.Quorum() {
		return answer(503, map[string]string{"health": "false"})
	}
	m.Replays = 0
	return answer(200, map[string]string{"health": "true"})
}

func (c *Cluster) peerList(m *Member) *modules.Response {
	list := c.list(func(id uint64) any { return id })
	if m.Replays > 0 {
		m.Replays--
		list = list[:0]
	}
	response := answer(200, list)
	response.Header["X-Etcd-Cluster-ID"] = strconv.FormatUint(c.ID, 16)
	return response
}

func (c *Cluster) call(m *Member, path string, in request) (map[string]any, error) {
	switch path {
	case "/v3/kv/range":
		return map[string]any{"kvs": c.between(in.Key, in.End)}, nil
	case "/v3/kv/put":
		c.put(api.KeyValue{Key: in.Key, Value: in.Value, Lease: in.Lease})
		return nil, nil
	case "/v3/kv/deleterange":
		delete(c.keys, string(in.Key))
		return nil, nil
	case "/v3/kv/txn":
		return c.swap(in.Compare[0], in.Success[0].Put), nil
	case "/v3/lease/grant":
		return map[string]any{"ID": text(uint64(c.grant(time.Duration(in.TTL) * time.Second))), "TTL": strconv.FormatInt(in.TTL, 10)}, nil
	case "/v3/lease/keepalive":
		return map[string]any{"result": c.keepAlive(api.Lease(in.ID))}, nil
	case "/v3/lease/revoke":
		delete(c.leases, api.Lease(in.ID))
		c.expire()
		return nil, nil
	}
	return c.member(m, path, in)
}

func (c *Cluster) swap(known api.KeyValue, kv *api.KeyValue) map[string]any {
	switch there := c.between(known.Key, nil); {
	case c.keys[string(known.Key)].Revision != known.Revision:
		return map[string]any{"responses": []any{map[string]any{"response_range": map[string]any{"kvs": there}}}}
	case kv == nil:
		delete(c.keys, string(known.Key))
	default:
		c.put(*kv)
	}
	return map[string]any{"succeeded": true}
}

func (c *Cluster) keepAlive(id api.Lease) map[string]string {
	l, lives := c.leases[id]
	if !lives {
		return map[string]string{"ID": text(uint64(id))}
	}
	l.end = time.Now().Add(l.ttl)
	c.leases[id] = l
	return map[string]string{"ID": text(uint64(id)), "TTL": strconv.Itoa(int(l.ttl.Seconds()))}
}

func answer(status int, body any) *modules.Response {
	text, err := json.Marshal(body)
	if err != nil {
		panic(err) // maps of texts always marshal
	}
	return &modules.Response{Status: status, Header: map[string]string{}, Body: text}
}

func text(id uint64) string { return strconv.FormatUint(id, 10) }
