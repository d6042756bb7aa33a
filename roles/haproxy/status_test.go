package haproxy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestStatus(t *testing.T) {
	c, b := newCluster("", "", "", ""), newBalancer()
	look := func() string {
		s, err := c.Action(t, "lb1", "haproxy", "status").Show(t.Context(), c.Observer(t, "lb1", "haproxy", b))
		return fmt.Sprint(roletest.Facts(s), roletest.Faults(s), err)
	}
	if got := look(); !strings.Contains(got, "HAProxy is not installed: run `pgrun site.yml`") {
		t.Error(got)
	}
	applyRole(t, c, b, false)
	if got := look(); got != "[{writes db1} {replicas none} {synchronous none} {asynchronous none} {version 3.0.11}] [] <nil>" {
		t.Error(got)
	}
	c.Hosts[0].Sections["haproxy"] = "statistics_password: !env UNKNOWN" // the controller reads no secrets for a status
	if got := look(); !strings.Contains(got, "{writes db1}") {
		t.Errorf("without the password: %s", got)
	}
	b.states = "UP MAINT DOWN"
	if got := look(); !strings.Contains(got, "somebody took writes/db2 (MAINT) out of service") {
		t.Error(got)
	}
	b.states = "DOWN DOWN DOWN"
	if got := look(); !strings.Contains(got, "{writes none}") || !strings.Contains(got, "0 servers of the writes port are up, not 1") {
		t.Error(got)
	}
	b.states = "MAINT DOWN DOWN"
	b.Serve("GET", "http://10.0.0.1:8008/cluster", 200, `{"members":[{"name":"db1","role":"leader"}]}`)
	if got := look(); !strings.Contains(got, "db1 is the leader") || strings.Count(got, "state ready") != 1 {
		t.Errorf("a disabled leader is one fault: %s", got)
	}
}

func TestWrongPasswordLeavesTheStateUnknown(t *testing.T) {
	c, b := newCluster("", "", "", ""), newBalancer()
	applyRole(t, c, b, false)
	c.Registry = newRegistry("a retired password")
	show := c.Action(t, "lb1", "haproxy", "status").Show
	found := runner.AllFindings(show(t.Context(), c.Observer(t, "lb1", "haproxy", b)))
	if len(found) != 1 {
		t.Fatalf("%+v", found)
	}
	if f := found[0]; f.Code != fault.StateUnknown || f.Kind != runner.FaultUnknown || f.Broken ||
		!strings.Contains(f.String(), "haproxy.statistics_password") {
		t.Errorf("%+v", f)
	}
}
