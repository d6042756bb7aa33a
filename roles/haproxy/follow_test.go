package haproxy_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/runner"
)

// When Follow returns, HAProxy routes only to the new leader.
func TestFollow(t *testing.T) {
	c, h := newCluster("", "", ""), fake.New()
	view, _ := c.View(t, "lb1", "haproxy")
	h.Serve("GET", "http://10.0.0.1:8008/primary", 503, `{"state":"running","role":"replica"}`)
	h.Serve("GET", "http://10.0.0.2:8008/primary", 200, `{"state":"running","role":"primary"}`)
	asked := 0
	h.Answer(func(command modules.Command) (string, error) {
		asked++
		const want = "set server primary-db2/db2 health up; set server primary-db1/db1 health down; " +
			"set server writes/db1 health down; set server writes/db2 health up; "
		if told := command.Argv[len(command.Argv)-1]; !strings.HasPrefix(told, want) {
			t.Errorf("told %q", told)
		}
		former := map[bool]string{true: "2", false: "0"}[asked == 1]
		return "\n\n1\n# be_id be_name srv_id srv_name srv_addr srv_op_state\n3 writes 1 db1 10.0.0.1 " + former + " 0\n3 writes 2 db2 10.0.0.2 2 0\n", nil
	}, "/usr/bin/pgrun", "__host", "haproxy-command", "/run/haproxy/admin.sock")
	if err := haproxy.Follow(t.Context(), h, view); err != nil || asked != 2 {
		t.Errorf("%v after %d questions", err, asked)
	}
}

// Follow spares the other members during a promotion, but notices if one of them takes over after all.
func TestFollowPollsMostlyTheLockHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := fake.New(), time.Now()
		view, _ := newCluster("", "", "").View(t, "lb1", "haproxy")
		h.Serve("GET", "http://10.0.0.1:8008/primary", 200, `{"state":"running","role":"replica"}`)
		requests := 0
		h.Handle("GET", "http://10.0.0.2:8008/primary", func(modules.Request) (*modules.Response, error) {
			if requests++; time.Since(began) < 900*time.Millisecond {
				return &modules.Response{Status: 503}, nil
			}
			return &modules.Response{Status: 200, Body: []byte(`{"state":"running","role":"primary"}`)}, nil
		})
		h.Answer(func(modules.Command) (string, error) { return "3 writes 2 db2 10.0.0.2 2 0\n", nil },
			"/usr/bin/pgrun", "__host", "haproxy-command")
		if err := haproxy.Follow(t.Context(), h, view); err != nil {
			t.Fatal(err)
		}
		if requests != 3 || time.Since(began) != time.Second {
			t.Errorf("db2 got %d requests in %s", requests, time.Since(began))
		}
	})
}

func TestFollowUpdatesThePooledBackend(t *testing.T) {
	for _, waits := range []bool{true, false} {
		c, h := newCluster("", "", ""), fake.New()
		c.Registry = append(c.Registry, runner.Entry{Name: pooling.Role, Group: "balancers",
			New: func() runner.Role { return &pooler{&publisher{}, waits} }})
		view, _ := c.View(t, "lb1", "haproxy")
		h.Serve("GET", "http://10.0.0.2:8008/primary", 200, `{"state":"running","role":"primary"}`)
		h.Answer(func(command modules.Command) (string, error) {
			sent := command.Argv[len(command.Argv)-1]
			if strings.Contains(sent, "writes/db2 health up; set server pooled-checks/db2 health up") != waits {
				t.Errorf("wait_for_failover %t: %s", waits, sent)
			}
			return "3 writes 2 db2 10.0.0.2 2 0\n", nil
		}, "/usr/bin/pgrun", "__host", "haproxy-command")
		if err := haproxy.Follow(t.Context(), h, view); err != nil {
			t.Fatal(err)
		}
	}
}
