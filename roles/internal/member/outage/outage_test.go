package outage_test

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/patroni/probe"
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
		if action == platform.ActionRelease {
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
	if err := switchOver(t, c, h, request); err != nil {
		t.Fatal(err)
	}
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
	if err := switchOver(t, c, h, request); err != nil {
		t.Fatal(err)
	}
}

func TestAnAcceptedSwitchoverOutlastsItsRequest(t *testing.T) {
	c := roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.1", Groups: []string{"etcd", "postgres"}},
	}}
	const db1, db2 = `{"kvs":[{"value":"ZGIx"}]}`, `{"kvs":[{"value":"ZGIy"}]}`
	refusal := &rest.Refusal{What: "switchover", Status: 503}
	for name, row := range map[string]struct {
		failure error
		pending time.Duration // how long Patroni keeps its key "failover"
		leader  string        // after that
		want    error
	}{
		"Patroni gives it up":                      {refusal, 4 * time.Minute, db1, refusal},
		"Patroni completes it":                     {refusal, 4 * time.Minute, db2, nil},
		"no response, and Patroni completes it":    {io.EOF, 4 * time.Minute, db2, nil},
		"no response, and it is complete already":  {io.EOF, 0, db2, nil},
		"no response, and it has not been started": {io.EOF, 0, db1, io.EOF},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, end := fake.New(), time.Now().Add(row.pending)
			h.Serve("GET", "http://10.0.0.1:8008/*", 200, `{"state":"stopping"}`)
			h.Handle("POST", "http://10.0.0.1:2379/v3/kv/range", func(r modules.Request) (*modules.Response, error) {
				body := "{}"
				if time.Now().Before(end) {
					body = db1
				} else if strings.Contains(string(r.Body), base64.StdEncoding.EncodeToString([]byte("/main/leader"))) {
					body = row.leader
				}
				return &modules.Response{Status: 200, Body: []byte(body)}, nil
			})
			err := switchOver(t, c, h, modules.Always("switchover", modules.Change{Deadline: 5 * time.Minute,
				Apply: func(context.Context, modules.Host) error { return row.failure }}))
			if !errors.Is(err, row.want) || time.Now().Before(end) {
				t.Errorf("%s: %s before the end: %v, want %v", name, time.Until(end), err, row.want)
			}
		})
	}
}

func switchOver(t *testing.T, c roletest.Cluster, h *fake.Host, request modules.Func) error {
	t.Helper()
	target, _ := c.Target(t, "db1", "patroni", h, false)
	h.PutDir("/run/pgrun", modules.Attributes{})
	h.AddUser("postgres", 100, "/var/lib/postgresql", "/bin/sh")
	out := &outage.Outage{Watch: &probe.Watch{Probe: &probe.Probe{File: probe.File("main")}}}
	return out.SwitchOver(t.Context(), target, request.Check, "/main/", "db1")
}
