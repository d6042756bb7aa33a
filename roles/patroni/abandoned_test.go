package patroni_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// The bootstrapping host lost power during initdb. Its key stays, and Patroni waits for it forever.
func TestAbandonedBootstrap(t *testing.T) {
	for name, x := range map[string]struct {
		key, state, leftover string
		wants                []string
	}{
		"nobody works on it": {"", "stopped", "",
			[]string{"to start over, run `etcdctl del /service/orders/initialize` on db1; then run pgrun again"}},
		"a beginning is here": {"", "stopped", "/var/lib/postgresql/17/orders/PG_VERSION", []string{"move /var/lib/postgresql/17/orders on this host away", "`etcdctl del"}},
		"one works on it":     {"", "initializing new cluster", "", nil},
		"the cluster exists":  {oldID, "stopped", "", nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, c := newStore(), withLongTimeout(nil)
			m := emptyMember(t, s)
			s.put("/service/orders/initialize", x.key, "")
			if x.leftover != "" {
				m.Put(x.leftover, "17\n")
			}
			m.OnJob("patroni.service", func(string) error {
				for i := range 3 {
					base := fmt.Sprintf("http://10.0.0.1%d:8008", i+1)
					m.Serve("GET", base+"/cluster", 200, `{"members":[{"name":"db1","role":"replica","state":"stopped"}]}`)
					state := "stopped"
					if i == 2 {
						state = x.state
					}
					m.Handle("GET", base+"/patroni", func(modules.Request) (*modules.Response, error) {
						return &modules.Response{Status: 503, Body: fmt.Appendf(nil, `{"state":%q,"role":"uninitialized"}`, state)}, nil
					})
				}
				return nil
			})
			began := time.Now()
			_, err := c.Apply(t, "db1", "patroni", m, false)
			if refused := runner.IsRefused(err); refused != (x.wants != nil) || refused && time.Since(began) > time.Minute {
				t.Errorf("%s: %v after %s", name, err, time.Since(began))
			}
			for _, want := range x.wants {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("%s: no %q in %v", name, want, err)
				}
			}
		})
	}
}

// The advice for lost data replaces the cluster, so it is given only if no member has any.
func TestLostDataIsCertainOnlyIfAllMembersAreEmpty(t *testing.T) {
	for third, want := range map[string]bool{"uninitialized": true, "replica": false, "": false} {
		synctest.Test(t, func(t *testing.T) {
			s := newStore()
			m := emptyMember(t, s)
			s.put("/service/orders/initialize", oldID, "")
			m.OnJob("patroni.service", func(string) error {
				for i, role := range []string{"uninitialized", "uninitialized", third} {
					base := fmt.Sprintf("http://10.0.0.1%d:8008", i+1)
					m.Serve("GET", base+"/cluster", 200, `{"members":[{"name":"db1","role":"replica","state":"stopped"}]}`)
					m.Serve("GET", base+"/patroni", 503, fmt.Sprintf(`{"state":"stopped","role":%q}`, role))
				}
				return nil
			})
			began := time.Now()
			_, err := withLongTimeout(nil).Apply(t, "db1", "patroni", m, false)
			named, took := strings.Contains(fmt.Sprint(err), "no member has its data"), time.Since(began)
			if named != want || named && took > 20*time.Second {
				t.Errorf("db3 is %q: %v after %s", third, err, took)
			}
		})
	}
}
