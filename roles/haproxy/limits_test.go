package haproxy_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestStatusOfConnectionLimits(t *testing.T) {
	for name, x := range map[string]struct {
		rows, metrics, want string
		hinders             runner.Ability
	}{
		"room":        {rows: "writes,FRONTEND,2000,OPEN,,900,\nwrites,BACKEND,200,UP,,900,0\n"},
		"no clients":  {rows: "statistics,FRONTEND,100,OPEN,,100,\n"},
		"nearly full": {rows: "writes,FRONTEND,2000,OPEN,,1900,\n", want: "1900 of at most 2000 connections: end"},
		"full":        {rows: "replicas,FRONTEND,2000,OPEN,,2000,\n", want: "raise haproxy.max_", hinders: runner.Reads},
		"lowered":     {rows: "writes,FRONTEND,8,OPEN,,9,\n", want: "set the limit to 2000", hinders: runner.Writes},
		"one replica": {rows: "replicas,db2,5,UP,L7OK,5,0\n", want: `"set maxconn server replicas/db2 0"`},
		"a queue": {
			rows: "replicas,db2,5,UP,L7OK,5,0\nreplicas,BACKEND,200,UP,,8,3\n", want: "in its queue", hinders: runner.Reads,
		},
		"global": {
			metrics: "haproxy_process_max_connections 9\nhaproxy_process_current_connections 9\n",
			want:    `"set maxconn global 8200"`, hinders: runner.Writes | runner.Reads,
		},
	} {
		c, b := newCluster("", "", "", ""), newBalancer()
		applyRole(t, c, b, false)
		b.Serve("GET", "http"+statisticsPage, 200,
			"# pxname,svname,slim,status,check_status,scur,qcur\nwrites,db1,,UP,L7OK,900,0\n"+x.rows)
		b.Serve("GET", "http"+metricsPage, 200, x.metrics+`haproxy_process_build_info{version="3.0.11-1"} 1`)
		status := c.Action(t, "lb1", "haproxy", "status")
		found := runner.AllFindings(status.Show(t.Context(), c.Observer(t, "lb1", "haproxy", b)))
		if len(found) != min(1, len(x.want)) ||
			x.want != "" && (!strings.Contains(found[0].String(), x.want) || found[0].Hinders != x.hinders || found[0].Broken) {
			t.Errorf("%s: %+v", name, found)
		}
		limits, err := roletest.Answer(t, c, "haproxy", queries.Limits, c.Observer(t, "lb1", "haproxy", b))
		if (len(limits) == 1) != (name == "nearly full") { // the others were set by hand, or keep no writer out
			t.Errorf("%s: the application's limits are %+v, %v", name, limits, err)
		}
	}
}

func TestStatusOfASilentBalancer(t *testing.T) {
	for name, x := range map[string]struct {
		file, content string
		backlog       int
		want          fault.Code
		within        time.Duration
	}{
		"suspended":           {"stat", "9 (haproxy) T 7", 0, fault.ServiceHangs, 0},
		"hung":                {"wchan", "futex_wait", 1, fault.ServiceHangs, 11 * time.Second},
		"global limit":        {"wchan", "do_epoll_wait", 1, fault.BalancerClientLimit, 2 * time.Second},
		"only the statistics": {"wchan", "do_epoll_wait", 0, fault.StateUnknown, 11 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, b := newCluster("", "", "", ""), newBalancer()
			applyRole(t, c, b, false)
			b.SetUnit(modules.Unit{Name: "haproxy.service", ActiveState: "active", InvocationID: "1", MainPID: 7})
			b.Put("/proc/7/task/7/children", "8 9 ")
			b.Put("/proc/9/"+x.file, x.content)
			silence := time.Second // outlasts the first probe, and then the second
			b.Handle("GET", "http"+statisticsPage, func(modules.Request) (*modules.Response, error) {
				time.Sleep(silence)
				silence = 9 * time.Second
				return nil, context.DeadlineExceeded
			})
			var sockets strings.Builder
			for port := 5000; port <= 5003; port++ {
				b.Serve("GET", fmt.Sprint("tcp://127.0.0.1:", port), 0, "")
				fmt.Fprintf(&sockets, "0: 00000000:%04X 00000000:0000 0A 00000000:%08X 00:00000000\n", port, x.backlog)
			}
			b.Say(sockets.String(), "head", "-c")
			status, began := c.Action(t, "lb1", "haproxy", "status"), time.Now()
			found := runner.AllFindings(status.Show(t.Context(), c.Observer(t, "lb1", "haproxy", b)))
			if len(found) != 1 || found[0].Code != x.want || time.Since(began) > x.within {
				t.Errorf("%s, after %s: %+v", name, time.Since(began), found)
			}
		})
	}
}
