package haproxy_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestRoutes(t *testing.T) {
	for name, c := range map[string]struct {
		closed, row, want string
		recovers          bool
	}{
		"a replica":           {row: "DOWN,L7STS", want: "db2:reachable"},
		"not checked yet":     {row: "UP,INI", want: "db2:reachable"},
		"the clients' port":   {closed: "5432", row: "DOWN,L7STS", want: "db2:port 5432 does not respond"},
		"just cut off":        {closed: "8008", row: "DOWN,L7STS", want: "db2:port 8008 does not respond"},
		"a wrong certificate": {row: "DOWN,* L6RSP", want: "db2:HAProxy's health check gets no response"},
		"just restarted":      {row: "DOWN,L4CON", recovers: true, want: "db2:reachable"},
		"disabled":            {row: "MAINT,", want: `"set server writes/db2 state ready"`},
	} {
		synctest.Test(t, func(t *testing.T) {
			in, b := newCluster("", "", "", ""), newBalancer()
			show := func() string {
				s, err := roletest.Answer(t, in, "haproxy", queries.Routes, in.Observer(t, "lb1", "haproxy", b))
				return fmt.Sprint(s, err)
			}
			if got := show(); got != "map[] <nil>" {
				t.Errorf("without HAProxy: %s", got)
			}
			applyRole(t, in, b, false)
			b.Serve("GET", "tcp://*", 0, "")
			b.Handle("GET", "tcp://10.0.0.2:"+c.closed, func(modules.Request) (*modules.Response, error) {
				return nil, &neterr.NoAnswerError{}
			})
			began := time.Now()
			b.Handle("GET", "http"+statisticsPage, func(r modules.Request) (*modules.Response, error) {
				if c.recovers && time.Since(began) > 2*time.Second {
					c.row = "DOWN,L7STS"
				}
				return b.page(r, "# pxname,svname,slim,status,check_status\nwrites,db1,,UP,L7OK\nwrites,db2,,"+c.row+"\n")
			})
			if got := show(); !strings.Contains(got, c.want) || !strings.Contains(got, "db1:reachable") {
				t.Errorf("%s: %s, want %s", name, got, c.want)
			}
		})
	}
}
