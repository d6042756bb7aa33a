package haproxy_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/runner/roletest"
)

// The page may use plain HTTP, so monitor hosts need no password there.
func TestMonitorHostsReadTheMetrics(t *testing.T) {
	c := newCluster("", "")
	c.Hosts = append(c.Hosts, roletest.Host{Name: "mon1", Address: "10.0.0.201", Groups: []string{"monitor"}})
	view, _ := c.View(t, "lb1", "haproxy")
	text, err := c.Role(t, "lb1", "haproxy").(*haproxy.Role).Configuration(view)
	if err != nil || !strings.Contains(text, "    acl collector src 10.0.0.201\n") || !strings.Contains(text, "unless known || metrics collector\n") {
		t.Errorf("%v\n%s", err, text)
	}
	if metrics := view.Host.Metrics(); len(metrics) != 1 || metrics[0].Address.String() != "http://10.0.0.101:7000" || metrics[0].Password {
		t.Errorf("%+v", metrics)
	}
}
