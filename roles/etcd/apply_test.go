package etcd

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// Three hosts without data start at the same moment, and nothing coordinates them.
func TestThreeHostsBootstrapOneCluster(t *testing.T) {
	s := newSimulator("db1")
	s.Leader = 0
	hosts := map[string]*fake.Host{}
	for _, m := range threeMembers() {
		hosts[m.Name] = bareHost("3.5.16-4")
	}
	var group sync.WaitGroup
	for name, h := range hosts {
		s.serveOn(h)
		routeAnnouncements(h, hosts)
		s.joinOnStart(h, name)
		group.Go(func() {
			steps, err := newInventory("").Apply(t, name, Name, h, false)
			if err != nil {
				t.Errorf("%s: %v\n%s", name, err, steps)
			}
		})
	}
	group.Wait()
	for name, h := range hosts {
		config := h.Content(configPath)
		if !strings.Contains(config, `initial-cluster: "`+all+`"`) || !strings.Contains(config, "initial-cluster-state: new") {
			t.Errorf("%s:\n%s", name, config)
		}
		if got := h.Content("/var/lib/pgrun/etcd-orders.json"); got != `{"cluster_id":"c1","member":"`+name+"\"}\n" {
			t.Errorf("the record of %s is %q", name, got)
		}
		if got := h.Content("/run/pgrun/etcd-orders.start"); got != "" {
			t.Errorf("%s may still start without data", name)
		}
		steps, err := newInventory("").Apply(t, name, Name, h, false)
		if err != nil || len(steps.Changed()) > 0 {
			t.Errorf("second run on %s: %v\n%s", name, err, steps)
		}
	}
}

func TestOneHostAloneRefuses(t *testing.T) {
	c := newInventory("")
	c.Patience = 10 * time.Millisecond
	h := bareHost("3.5.16-4")
	_, err := c.Apply(t, "db1", Name, h, false)
	if !runner.IsRefused(err) {
		t.Fatalf("not refused: %v", err)
	}
	for _, want := range []string{"db2 did not report", "db3 did not report", "etcd.bootstrap_without"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("it does not say %q: %v", want, err)
		}
	}
	if u, _ := h.Unit(t.Context(), unit); u.ActiveState != "inactive" {
		t.Errorf("etcd is %s", u.ActiveState)
	}
}

func TestWithDataItStartsAndTouchesNothing(t *testing.T) {
	s := newSimulator("db1", "db2", "db3") // db1 knows of itself by its data
	s.Member("db1").ClientURLs = []string{threeMembers()[0].Client.String()}
	h := bareHost("3.5.16-4")
	s.serveOn(h)
	s.joinOnStart(h, "db1")
	h.Put("/var/lib/etcd/orders/member/wal/0.wal", "log")
	h.Put(configPath, "initial-cluster: \"db1=http://10.0.0.1:2380\"\ninitial-cluster-state: new\n")
	steps, err := newInventory("").Apply(t, "db1", Name, h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if !strings.Contains(h.Content(configPath), `initial-cluster: "db1=http://10.0.0.1:2380"`) {
		t.Errorf("how it began was rewritten:\n%s", h.Content(configPath))
	}
	if len(s.Calls) > 0 {
		t.Errorf("it changed the cluster: %v", s.Calls)
	}
}

// The only member of a cluster may come back at another address.
func TestLoneMemberThatMoved(t *testing.T) {
	s := threeHealthy("db1")
	s.Members, s.Leader = s.Members[:1], 1
	s.Members[0].PeerURLs = []string{"http://10.0.0.7:2380"}
	c := newInventory("")
	c.Hosts = c.Hosts[:1]
	h := bareHost("3.5.16-4")
	h.Handle("*", "http://10.0.0.1*", func(r modules.Request) (*modules.Response, error) {
		return s.ServeAs("db1", r)
	})
	h.Put(walPath, walHead(1, 0xc1))
	h.Put(configPath, strings.ReplaceAll(keptConfig, "10.0.0.1:", "10.0.0.7:"))
	for run, want := range [][]string{{"/v3/cluster/member/update"}, nil} {
		s.Calls = nil
		if steps, err := c.Apply(t, "db1", Name, h, false); err != nil || !slices.Equal(s.Calls, want) {
			t.Errorf("run %d: %v, it called %v\n%s", run, err, s.Calls, steps)
		}
	}
	if got := s.Members[0].PeerURLs[0]; got != "http://10.0.0.1:2380" {
		t.Errorf("etcd knows it at %s", got)
	}
}

func TestReplaceIsLeftToTheAction(t *testing.T) {
	s := newSimulator("db1", "db1", "db2", "db3")
	s.Member("db1").Up = false
	h := bareHost("3.5.16-4")
	s.serveOn(h)
	steps, err := newInventory("").Apply(t, "db1", Name, h, false)
	if err != nil || !strings.Contains(steps.String(), "skipped: start etcd (the cluster has a quorum and lists db1, "+
		"but its data is gone: the action replace adds it to the cluster)") {
		t.Errorf("%v\n%s", err, steps)
	}
	if u, _ := h.Unit(t.Context(), unit); u.ActiveState != "inactive" {
		t.Errorf("etcd is %s", u.ActiveState)
	}
}

func TestForeignEtcdIsRefused(t *testing.T) {
	h := bareHost("3.5.16-4")
	h.Install(fake.Package{Name: "etcd-server", Version: "3.5.16-4", Units: []string{unit}, Users: []string{"etcd"}})
	h.SetUnit(modules.Unit{Name: unit, ActiveState: "active"})
	_, err := newInventory("").Apply(t, "db1", Name, h, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "not with the data in /var/lib/etcd/orders") {
		t.Errorf("%v", err)
	}
}

// If a disk is not mounted, the directory is empty, but the data is not lost. Neither Apply nor replace may continue
// then.
func TestUnmountedDataIsRefused(t *testing.T) {
	c := newInventory("data_dir: /data/etcd")
	s := threeHealthy("db1")
	s.Member("db1").Up = false
	h := bareHost("3.5.16-4")
	s.serveOn(h)
	h.SetUnit(modules.Unit{Name: "data.mount", ActiveState: "failed"})
	_, err := c.Apply(t, "db1", Name, h, false)
	target, _ := c.Target(t, "db1", Name, h, false)
	for _, err := range []error{err, c.Action(t, "db1", Name, "replace").Do(t.Context(), target)} {
		if !runner.IsRefused(err) || !strings.Contains(err.Error(), "/data, which is not mounted (data.mount is failed)") {
			t.Errorf("%v", err)
		}
	}
	if len(s.Calls) > 0 || h.Content(configPath) != "" {
		t.Errorf("it went on: %v\n%s", s.Calls, h.Log())
	}
}

func TestBalancerIsLeftAlone(t *testing.T) {
	steps, err := newInventory("").Apply(t, "lb1", Name, fake.New(), false)
	if err != nil || len(steps.List()) > 0 {
		t.Errorf("%v\n%s", err, steps)
	}
}

// The steps on an empty machine in check mode, for each release of Debian.
func TestGolden(t *testing.T) {
	for release, version := range map[string]string{"trixie": "3.5.16-4", "bookworm": "3.4.23-4+b4"} {
		for name, section := range map[string]string{
			"defaults": "",
			"all":      "{data_dir: /data/etcd, client_port: 12379, peer_port: 12380, heartbeat_interval: 300, election_timeout: 3000, compaction_retention: 24h, quota_mb: 2048, log_level: warn}",
		} {
			t.Run(release+" "+name, func(t *testing.T) {
				c := newInventory(section)
				for i := range c.Hosts {
					c.Hosts[i].Facts = runner.Facts{OS: "debian", Codename: release}
				}
				steps, err := c.Apply(t, "db1", Name, bareHost(version), true)
				if err != nil {
					t.Fatalf("%v\n%s", err, steps)
				}
				roletest.Golden(t, release+"-"+name, steps.String())
			})
		}
	}
}
