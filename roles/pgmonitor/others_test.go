package pgmonitor_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const others = "/etc/prometheus/pgrun/clusters"

// watchingCluster is a cluster without TLS whose monitor host also watches stock, which has it.
func watchingCluster(t *testing.T) roletest.Cluster {
	t.Helper()
	stock := withTLS(t, monitoredCluster(t, "password: "+password))
	stock.Hosts, stock.Watch.By = stock.Hosts[:2], []netip.Addr{netip.MustParseAddr("10.0.0.41")}
	view, _ := stock.View(t, "db1", pgmonitor.Name)
	w := runner.Watched{Name: "stock", Authority: "old\n", InRun: true}
	for _, p := range view.Peers() {
		w.Hosts = append(w.Hosts, p.Outline())
	}
	c := monitoredCluster(t, "password: "+password)
	c.Watch.Clusters = []runner.Watched{w}
	return c
}

func applyRole(t *testing.T, c roletest.Cluster, h *fake.Host) *fake.Host {
	t.Helper()
	if steps, err := c.Apply(t, "mon1", pgmonitor.Name, h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	return h
}

// Each cluster has jobs of its own, and loses them only when it is sure to be gone.
func TestOtherClusters(t *testing.T) {
	c := watchingCluster(t)
	if steps, err := c.Apply(t, "mon1", pgmonitor.Name, fake.New(), true); err != nil {
		t.Errorf("check mode: %v\n%s", err, steps)
	}
	h := applyRole(t, c, bareHost())
	roletest.Golden(t, "mon1-others", h.Content("/etc/prometheus/prometheus.yml")+h.Content(others+"/stock.services.yml"))
	h.ClearLog()
	c.Watch = runner.Watch{Unread: "group_vars/stock.yml"}
	if _, err := c.Apply(t, "mon1", pgmonitor.Name, h, false); err == nil || !strings.Contains(err.Error(), "group_vars/stock.yml") || h.Log() != "" {
		t.Errorf("with a file that cannot be read: %v\n%s", err, h.Log())
	}
	c.Watch = runner.Watch{}
	left, err := applyRole(t, c, h).ReadDir(t.Context(), others)
	if text := h.Content("/etc/prometheus/prometheus.yml") + h.Content("/etc/prometheus/pgrun/alerts.yml"); err != nil || len(left) > 0 || strings.Contains(text, "stock") {
		t.Errorf("%q are left: %v\n%s", left, err, text)
	}
}

// Only the run that replaced a CA removes it, and site.yml does not restore it.
func TestCAOfAnotherCluster(t *testing.T) {
	c := watchingCluster(t)
	h, stock := applyRole(t, c, bareHost()), &c.Watch.Clusters[0]
	stock.Authority, stock.Next = "old\nnext\n", "next\n"
	for _, step := range []struct {
		action string
		inRun  bool
		want   string
	}{{"introduce", true, "old\nnext\n"}, {"forget", false, "old\nnext\n"}, {"forget", true, "next\n"}, {"introduce", true, "next\n"}} {
		stock.InRun = step.inRun
		target, _ := c.Target(t, "mon1", pgmonitor.Name, h, false)
		err := c.Action(t, "mon1", pgmonitor.Name, step.action).Do(t.Context(), target)
		if got := h.Content(others + "/stock.crt"); err != nil || got != step.want ||
			applyRole(t, c, h).Content(others+"/stock.crt") != got {
			t.Errorf("%+v: %q, %v", step, got, err)
		}
	}
}

// A fault is reported under its own cluster, or else prefixed with that cluster's name.
func TestFaultsOfOtherClusters(t *testing.T) {
	c := watchingCluster(t)
	h := applyRole(t, c, bareHost())
	h.Serve("GET", "http://127.0.0.1:9090/api/v1/query?query=up+unless*", 200,
		`{"data": {"result": [{"metric": {"cluster": "stock"}, "value": [0, "0"]}]}}`)
	h.Serve("GET", "http://127.0.0.1:9090/api/v1/alerts", 200, `{"data": {"alerts": [{"state": "firing", "labels": {"cluster": "stock"}}]}}`)
	for _, test := range []struct {
		watched    []runner.Watched
		own, stock int
	}{{c.Watch.Clusters, 0, 2}, {[]runner.Watched{{Name: "stock"}}, 0, 0}, {nil, 2, 0}} {
		c.Watch.Clusters = test.watched
		status, err := c.Action(t, "mon1", pgmonitor.Name, "status").Show(t.Context(), c.Observer(t, "mon1", pgmonitor.Name, h))
		named := strings.Count(strings.Join(roletest.Faults(status), "\n"), "(cluster stock)")
		if err != nil {
			t.Fatal(err)
		}
		if len(roletest.Faults(status)) != test.own || named != test.own || len(status.OtherFindings["stock"]) != test.stock {
			t.Errorf("%+v, %v; want %d and %d faults", status, err, test.own, test.stock)
		}
	}
}

func TestARemovedTargetIsNoFault(t *testing.T) {
	c := watchingCluster(t)
	c.Watch.Clusters = nil
	h := applyRole(t, c, bareHost())
	h.Serve("GET", "http://127.0.0.1:9090/api/v1/query?query=up+unless*", 200, `{"data": {"result": [
		{"metric": {"job": "node", "instance": "db2"}, "value": [0, "0"]},
		{"metric": {"job": "node", "instance": "db3"}, "value": [0, "0"]}]}}`)
	h.Serve("GET", "http://127.0.0.1:9090/api/v1/targets*", 200,
		`{"data": {"activeTargets": [{"labels": {"job": "node", "instance": "db2"}}]}}`)
	h.Serve("GET", "http://127.0.0.1:9090/api/v1/alerts", 200, `{"data": {}}`)
	o := c.Observer(t, "mon1", pgmonitor.Name, h)
	status, err := c.Action(t, "mon1", pgmonitor.Name, "status").Show(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if faults := strings.Join(roletest.Faults(status), "\n"); !strings.Contains(faults, "from node of db2: ") {
		t.Error(faults)
	}
}
