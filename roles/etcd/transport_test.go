package etcd

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// tlsInventory is the inventory with TLS between the members.
func tlsInventory(t *testing.T) roletest.Cluster {
	t.Helper()
	certificate, key := newCA(t)
	return inventoryWithCA(certificate, key)
}

func newCA(t *testing.T) (certificate, key string) {
	t.Helper()
	public, private, err := pki.NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	return string(public), string(private)
}

func inventoryWithCA(certificate, key string) roletest.Cluster {
	c := newInventory("")
	for i := range c.Hosts {
		c.Hosts[i].Sections = map[string]string{
			pki.Name: "{members: true, ca_certificate: " + strconv.Quote(certificate) + ", ca_key: " + strconv.Quote(key) + "}",
		}
	}
	return c
}

func TestConfigurationWithTLS(t *testing.T) {
	c := tlsInventory(t)
	view, _ := c.View(t, "db1", Name)
	change, err := newMember(c.Role(t, "db1", Name).(*Role), view).
		configFile(bootstrap{}, plainPorts{}).Check(t.Context(), fake.New())
	if err != nil {
		t.Fatal(err)
	}
	roletest.Golden(t, "members", string(change.After))
}

// A member keeps its ports without TLS until the move closes them, whatever else a run changes.
func TestPortsDuringAMoveToTLS(t *testing.T) {
	c := tlsInventory(t)
	view, _ := c.View(t, "db1", Name)
	m, h := newMember(c.Role(t, "db1", Name).(*Role), view), fake.New()
	h.Put(configPath, "advertise-client-urls: http://10.0.0.1:2379\ninitial-advertise-peer-urls: http://10.0.0.1:2380\n")
	for range 2 {
		plain, err := m.readPlainPorts(t.Context(), h)
		if err != nil {
			t.Fatal(err)
		}
		change, err := m.configFile(bootstrap{}, plain).Check(t.Context(), fake.New())
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range []string{
			"listen-peer-urls: http://10.0.0.1:2380", "advertise-client-urls: http://10.0.0.1:2379,https://10.0.0.1:2379",
			"peer-transport-security:",
		} {
			if !strings.Contains(string(change.After), "\n"+line+"\n") {
				t.Errorf("no line %q in\n%s", line, change.After)
			}
		}
		h.Put(configPath, string(change.After))
	}
}

// The certificates are there before etcd starts, and a second run changes nothing.
func TestMembersWithTLS(t *testing.T) {
	c := tlsInventory(t)
	c.Hosts = c.Hosts[:1]
	s := newSimulator("db1")
	s.Members = s.Members[:1]
	s.Members[0].PeerURLs = []string{"https://10.0.0.1:2380"}
	h := bareHost("3.5.16-4")
	h.Handle("*", "https://*", func(r modules.Request) (*modules.Response, error) {
		if r.TLS.Key != pki.KeyPath("pgrun") {
			return nil, errors.New("no certificate")
		}
		return s.Serve(r)
	})
	h.OnJob(unit, func(string) error {
		h.Put(walPath, walHead(1, 0xc1))
		s.Locked(func() { s.Start("db1", "https://10.0.0.1:2380") })
		return nil
	})
	if steps, err := c.Apply(t, "db1", Name, h, true); err != nil || h.Log() != "" {
		t.Fatalf("check on a bare host: %v\n%s%s", err, steps, h.Log())
	}
	for run, changes := range []bool{true, false} {
		steps, err := c.Apply(t, "db1", Name, h, false)
		if err != nil || (len(steps.Changed()) > 0) != changes {
			t.Fatalf("run %d: %v\n%s", run, err, steps)
		}
	}
	if log := h.Log(); strings.Index(log, pki.CertificatePath(Name)) > strings.Index(log, "job start") {
		t.Errorf("etcd starts without its certificate:\n%s", log)
	}
}

// A member with data cannot give up TLS.
func TestTransportOfAnExistingMemberStays(t *testing.T) {
	plain := newInventory("")
	for name, x := range map[string]struct {
		wants  roletest.Cluster
		scheme string
		data   bool
		want   string
	}{
		"plain text, and TLS is wanted":  {tlsInventory(t), "http", true, ""},
		"TLS, and plain text is wanted":  {plain, "https", true, "set pki.members to true"},
		"plain text stays":               {plain, "http", true, ""},
		"without data":                   {tlsInventory(t), "http", false, ""},
		"without data, it had TLS":       {plain, "https", false, ""},
		"an etcd of which nobody knows":  {tlsInventory(t), "", true, ""},
		"no etcd, and nothing is wanted": {plain, "", false, ""},
	} {
		h := bareHost("3.5.16-4")
		if x.scheme != "" {
			h.Put(configPath, "data-dir: /var/lib/etcd/orders\nadvertise-client-urls: "+x.scheme+"://10.0.0.1:2379\n")
		}
		if x.data {
			h.Put(walPath, walHead(1, 0xc1))
		}
		target, steps := x.wants.Target(t, "db1", Name, h, false)
		err := x.wants.Action(t, "db1", Name, "check").Do(t.Context(), target)
		if x.want == "" && err != nil || x.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), x.want)) {
			t.Errorf("%s: %v, want %q\n%s", name, err, x.want, steps)
		}
		if x.want == "" {
			continue
		}
		if _, err := x.wants.Apply(t, "db1", Name, h, false); !runner.IsRefused(err) || strings.Contains(h.Log(), "/etc/ssl") {
			t.Errorf("%s: apply: %v\n%s", name, err, h.Log())
		}
	}
}

// etcd reads its CA file only at startup, so a new CA is introduced in steps.
func TestNewCA(t *testing.T) {
	old, oldKey := newCA(t)
	next, nextKey := newCA(t)
	h := bareHost("3.5.16-4")
	h.Put(walPath, walHead(1, 0xc1))
	h.Put(configPath, "data-dir: /var/lib/etcd/orders\nadvertise-client-urls: https://10.0.0.1:2379\n")
	h.SetUnit(modules.Unit{Name: unit, ActiveState: "active", UnitFileState: "enabled", InvocationID: "1", Started: time.Now().Add(time.Hour)})
	check := func(c roletest.Cluster, want string) {
		t.Helper()
		view, _ := c.View(t, "db1", Name)
		err := newMember(c.Role(t, "db1", Name).(*Role), view).refuseOtherCluster(t.Context(), h)
		if want == "" && err != nil || want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	h.Put(pki.AuthorityPath, old)
	check(inventoryWithCA(old, oldKey), "")
	check(inventoryWithCA(next, nextKey), "to change to a new CA, use rotate-ca.yml")
	check(inventoryWithCA(old+next, oldKey), "")
	h.Put(pki.AuthorityPath, old+next)
	check(inventoryWithCA(next+old, nextKey), "")
	h.SetUnit(modules.Unit{Name: unit, ActiveState: "active", UnitFileState: "enabled", InvocationID: "2", Started: time.Now().Add(-time.Hour)})
	check(inventoryWithCA(old+next, oldKey), "")
	check(inventoryWithCA(next+old, nextKey), "has not restarted")
}
