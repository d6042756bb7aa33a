package roles_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/state/clonestate"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	importSettings = "/etc/pgrun-ports.json"
	openImport     = `{"journal": {"procedure": "import", "step": "import-begin", "what": "its own advice"},
		"phase": "following", "source": {"hosts": ["10.0.0.5"]}}`
)

// newImportCluster returns a cluster with an open import, and its host a.
func newImportCluster(groupsOfA, groupsOfB string) (roletest.Cluster, *fake.Host) {
	c := roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "a", Address: "10.0.0.1", Groups: strings.Fields(groupsOfA)},
		{Name: "b", Address: "10.0.0.2", Groups: strings.Fields("etcd " + groupsOfB)},
	}}
	h := fake.New()
	h.Offer(fake.Package{Name: "nftables", Version: "1.1.3-1"})
	h.PutDir("/etc/systemd/system", modules.Root(0o755))
	for _, name := range endpoints.ImportFootprint().Units {
		h.SetUnit(modules.Unit{Name: name, LoadState: "loaded", ActiveState: "inactive", UnitFileState: "disabled"})
	}
	h.Say("", program.Path)
	h.Say("", "nft")
	serveEmptyEtcd(h).Put("/pgrun/main/restore", openImport, 0)
	return c, h
}

func serveEmptyEtcd(h *fake.Host) *etcdtest.Cluster {
	etcd := etcdtest.New(api.Member{
		ID: 1, Name: "b", PeerURLs: []string{"http://10.0.0.2:2380"}, ClientURLs: []string{"http://10.0.0.2:2379"},
	})
	h.Handle("*", "http*", func(r modules.Request) (*modules.Response, error) { return etcd.ServeAs("b", r) })
	return etcd
}

// runImportRoute returns the roles that act on the host a, and what they change.
func runImportRoute(t *testing.T, c roletest.Cluster, h *fake.Host) (actors, changed []string) {
	t.Helper()
	for _, role := range []string{"patroni", "pgbouncer", "haproxy"} {
		target, steps := c.Target(t, "a", role, h, false)
		if action := c.Action(t, "a", role, importstate.Route); action.Wanted(target.View) {
			if err := action.Do(t.Context(), target); err != nil {
				t.Fatal(err)
			}
			actors, changed = append(actors, role), append(changed, steps.Changed()...)
		}
	}
	return actors, changed
}

func TestPortsThatAnImportCloses(t *testing.T) {
	for _, row := range [][3]string{
		{"postgres", "postgres", "[patroni] [5432] 5432 [10.0.0.5]"},
		{"postgres poolers", "postgres poolers", "[pgbouncer] [5432 6432] 5432 [10.0.0.5]"},
		{"postgres", "balancers", "[] [] 0 []"},
		{"postgres poolers", "balancers", "[pgbouncer] [6432] 0 []"},
		{"postgres balancers", "postgres", "[haproxy] [5000 5001 5002 5003] 0 []"},
		{"balancers poolers", "postgres", "[pgbouncer] [5000 5001 5002 5003 6432] 0 []"},
	} {
		c, h := newImportCluster(row[0], row[1])
		actors, _ := runImportRoute(t, c, h)
		var p hostcmd.ImportPorts
		_ = json.Unmarshal([]byte(h.Content(importSettings)), &p) // a host without ports has no file
		if got := fmt.Sprint(actors, p.Ports, p.ServerPort, p.Source); got != row[2] {
			t.Errorf("%q: %s", row, got)
		}
		if _, changed := runImportRoute(t, c, h); len(changed) > 0 {
			t.Errorf("%q: the second run changes %q", row, changed)
		}
	}
}

func TestSiteKeepsThePortsTimerAsLongAsTheImport(t *testing.T) {
	c, h := newImportCluster("balancers", "postgres")
	keep := func(when string, isWanted bool) {
		t.Helper()
		h.ClearLog()
		target, _ := c.Target(t, "a", "haproxy", h, false)
		err := endpoints.KeepImport(t.Context(), target, nil)
		timer, _ := h.Unit(t.Context(), "pgrun-ports.timer")
		if err != nil || timer.Running() != isWanted || (h.Content(importSettings) != "") != isWanted {
			t.Fatalf("%s: %v\n%s", when, err, h.Log())
		}
	}
	keep("a new host", true)
	h.Serve("*", "http*", 503, "")
	keep("without etcd", true)
	serveEmptyEtcd(h)
	keep("after the import", false)
	if !strings.Contains(h.Log(), "delete table inet pgrun_import") {
		t.Errorf("the rules stay:\n%s", h.Log())
	}
	keep("without an import", false)
	if strings.Contains(h.Log(), "nft") {
		t.Errorf("without an import:\n%s", h.Log())
	}
}

func TestOtherProceduresRefuseWithTheAdviceOfAnImport(t *testing.T) {
	c, h := newImportCluster("postgres", "postgres")
	c.Given = map[string]string{"latest": "true"}
	_, err := clonestate.Read(t.Context(), c.Observer(t, "a", "patroni", h))
	results := map[string]error{"clone": err}
	for action, role := range map[string]string{
		"archive-stopped": "pgbackrest", "restorable": "pgbackrest", upgradestate.Return: "patroni",
		upgradestate.Rehearse: "patroni", "region-switchable": "patroni", "region-rejoinable": "patroni",
	} {
		target, _ := c.Target(t, "a", role, h, false)
		results[action] = c.Action(t, "a", role, action).Do(t.Context(), target)
	}
	target, _ := c.Target(t, "a", "pgbackrest", h, false)
	if err := c.Action(t, "a", "pgbackrest", runner.ActionComplete).Do(t.Context(), target); err != nil {
		t.Errorf("the step that a restore shares with site.yml: %v", err)
	}
	for name, err := range results {
		if !runner.IsRefused(err) || !strings.HasSuffix(err.Error(), "run `pgrun import.yml`") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
