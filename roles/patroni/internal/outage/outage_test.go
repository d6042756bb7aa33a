package outage_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/patroni/internal/outage"
	"github.com/pgrun/pgrun/roles/patroni/probe"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestClientsResumeByTheLeaderKeyAlone(t *testing.T) {
	var reads atomic.Int32
	resumed := make(chan int32, 1)
	c := roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.1", Groups: []string{"etcd", "postgres"}},
		{Name: "lb1", Address: "10.0.0.2", Groups: []string{"balancers", "poolers"}},
	}}
	c.Hold = func(_ context.Context, action string) error {
		if action == runner.ActionRelease {
			resumed <- reads.Load()
		}
		return nil
	}
	h := fake.New()
	h.Handle("GET", "http://10.0.0.1:8008/cluster", func(modules.Request) (*modules.Response, error) {
		t.Error("it queries /cluster, which can block Patroni's HA loop")
		return nil, errors.New("timeout")
	})
	h.Handle("POST", "http://10.0.0.1:2379/v3/kv/range", func(modules.Request) (*modules.Response, error) {
		keys := []string{`{"kvs":[{"value":"ZGIx"}]}`, `{}`, `{"kvs":[{"value":"ZGIy"}]}`} // db1, nobody, db2
		return &modules.Response{Status: 200, Body: []byte(keys[min(reads.Add(1), 3)-1])}, nil
	})
	request := modules.Always("switchover", modules.Change{Apply: func(context.Context, modules.Host) error {
		select {
		case after := <-resumed:
			if after != 3 {
				t.Errorf("clients resumed after %d reads of the key", after)
			}
		case <-time.After(10 * time.Second):
			t.Error("clients wait for the end of Patroni's request")
		}
		return nil
	}})
	switchOver(t, c, h, request)
}

func TestTheLeaderKeyIsNotPolledWithoutPoolers(t *testing.T) {
	c := roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.1", Groups: []string{"etcd", "postgres"}},
	}}
	h := fake.New()
	h.Handle("POST", "http://10.0.0.1:2379/v3/kv/range", func(modules.Request) (*modules.Response, error) {
		t.Error("it takes CPU from the leader's shutdown, although no client waits")
		return nil, errors.New("timeout")
	})
	request := modules.Always("switchover", modules.Change{Apply: func(ctx context.Context, _ modules.Host) error {
		return modules.Pause(ctx, 300*time.Millisecond)
	}})
	switchOver(t, c, h, request)
}

func switchOver(t *testing.T, c roletest.Cluster, h *fake.Host, request modules.Func) {
	t.Helper()
	target, _ := c.Target(t, "db1", "patroni", h, false)
	h.PutDir("/run/pgrun", modules.Attributes{})
	h.AddUser("postgres", 100, "/var/lib/postgresql", "/bin/sh")
	out := &outage.Outage{Watch: &probe.Watch{Probe: &probe.Probe{File: probe.File("main")}}}
	if err := out.SwitchOver(t.Context(), target, request.Check, "/main/", "db1"); err != nil {
		t.Fatal(err)
	}
}
