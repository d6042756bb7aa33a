package api_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func parseAddress(t *testing.T, url string) runner.Address {
	t.Helper()
	a, err := runner.ParseAddress(url)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func twoMembers() (*etcdtest.Cluster, api.Client) {
	c := etcdtest.New(etcdtest.Three("db1", "db2")[:2]...)
	return c, c.Client()
}

func TestKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := twoMembers()
		ctx := t.Context()
		lease, err := c.Grant(ctx, time.Minute)
		if err != nil || lease == 0 {
			t.Fatal(lease, err)
		}
		for _, key := range []string{"/a/2", "/a/1", "/a", "/b"} {
			if _, err := c.Put(ctx, []byte(key), []byte("\x00\xff"+key), 0); err != nil {
				t.Fatal(err)
			}
		}
		if revision, err := c.Put(ctx, []byte("/a/3"), nil, lease); err != nil || revision != 5 {
			t.Errorf("revision %d, %v", revision, err)
		}
		list, err := c.List(ctx, []byte("/a/"))
		if err != nil || len(list) != 3 || string(list[2].Key) != "/a/3" || list[2].Lease != lease || list[2].Revision != 5 {
			t.Errorf("%+v, %v", list, err)
		}
		if kv, there, err := c.First(ctx, []byte("/a/")); err != nil || !there || string(kv.Value) != "\x00\xff/a/1" || kv.Lease != 0 {
			t.Errorf("%+v, %v, %v", kv, there, err)
		}
		if left, err := c.KeepAlive(ctx, lease); err != nil || left != time.Minute {
			t.Errorf("%s, %v", left, err)
		}
		time.Sleep(time.Minute)
		if left, err := c.KeepAlive(ctx, lease); err != nil || left != 0 {
			t.Errorf("%s, %v", left, err)
		}
		if err := c.Delete(ctx, []byte("/a/2")); err != nil {
			t.Error(err)
		}
		for _, key := range []string{"/a/2", "/a/3"} {
			if kv, there, err := c.Get(ctx, []byte(key)); err != nil || there {
				t.Errorf("%+v, %v", kv, err)
			}
		}
	})
}

func TestCreate(t *testing.T) {
	_, c := twoMembers()
	key, mine, other := []byte("/turn"), api.Lease(0), api.Lease(0)
	for _, lease := range []*api.Lease{&mine, &other} {
		var err error
		if *lease, err = c.Grant(t.Context(), time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	for i, step := range []struct {
		lease api.Lease
		want  bool
	}{{mine, true}, {other, false}, {mine, true}, {0, false}} {
		if got, err := c.Create(t.Context(), key, []byte("x"), step.lease); err != nil || got != step.want {
			t.Errorf("call %d: %v, %v", i, got, err)
		}
	}
	if err := c.Revoke(t.Context(), mine); err != nil {
		t.Error(err)
	}
	if got, err := c.Create(t.Context(), key, []byte("x"), other); err != nil || !got {
		t.Errorf("after it was given back: %v, %v", got, err)
	}
}

func TestMembers(t *testing.T) {
	cluster, c := twoMembers()
	ctx, peer := t.Context(), parseAddress(t, "http://10.0.0.3:2380")
	if err := c.MemberAdd(ctx, peer); err != nil {
		t.Fatal(err)
	}
	id, members, err := c.Members(ctx)
	if err != nil || id != 0xc1 || len(members) != 3 || !members[2].At(peer) || !members[2].Learner || members[2].Started() {
		t.Errorf("%x, %+v, %v", id, members, err)
	}
	id, same, err := api.PeerMembers(ctx, c.Send, parseAddress(t, "http://10.0.0.1:2380"))
	if err != nil || id != 0xc1 || len(same) != 3 || same[2].ID != members[2].ID {
		t.Errorf("%x, %+v, %v", id, same, err)
	}
	refusal := (*api.Refusal)(nil)
	if err := c.MemberPromote(ctx, members[2].ID); !errors.As(err, &refusal) || !refusal.NotPromoted() || refusal.Elsewhere() {
		t.Errorf("promoted before it runs: %v", err)
	}
	moved := parseAddress(t, "http://10.0.0.4:2380")
	if err := c.MemberUpdate(ctx, members[2].ID, moved); err != nil || cluster.At(moved.String()) == nil {
		t.Error(err)
	}
	if err := c.MemberRemove(ctx, members[2].ID); err != nil || len(cluster.Members) != 2 {
		t.Error(err)
	}
	if err := c.TransferLeadership(ctx, 1); err != nil {
		t.Error(err)
	}
	if s, err := c.Status(ctx); err != nil || !s.Leads() || s.Version != "3.5.16" || s.Applied != 1000 {
		t.Errorf("%+v, %v", s, err)
	}
}

// The next endpoint is tried if the first does not respond, but not if etcd rejects the call.
func TestTheNextEndpoint(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		body   string
		asked  int
		want   string
	}{
		"no leader":  {503, `{"error":"etcdserver: no leader"}`, 2, "http://10.0.0.1:2379: etcdserver: no leader"},
		"a learner":  {400, `{"message":"rpc not supported for learner"}`, 2, "not supported for learner"},
		"refused":    {400, `{"error":"etcdserver: mvcc: required revision has been compacted"}`, 1, "compacted"},
		"not etcd":   {404, "<html>", 1, "status 404"},
		"not JSON":   {200, "<html>", 2, "parse etcd's response"},
		"no answers": {0, "", 2, "connection refused"},
	} {
		t.Run(name, func(t *testing.T) {
			_, client := twoMembers()
			asked := 0
			client.Send = func(_ context.Context, r modules.Request) (*modules.Response, error) {
				asked++
				if r.Deadline != api.CallDeadline {
					t.Errorf("the deadline is %s", r.Deadline)
				}
				if c.status == 0 {
					return nil, errors.New("connection refused")
				}
				return &modules.Response{Status: c.status, Body: []byte(c.body)}, nil
			}
			if _, err := client.Status(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) || asked != c.asked {
				t.Errorf("asked %d, %v", asked, err)
			}
		})
	}
}
