package etcd

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// An etcd that still runs at its old address keeps the certificate for that address.
func TestARunningMemberKeepsItsCertificate(t *testing.T) {
	now := tlsInventory(t)
	now.Patience = 1
	h := bareHost("3.5.16-4")
	h.Install(fake.Package{Name: "etcd-server", Version: "3.5.16-4", Units: []string{unit}, Users: []string{"etcd"}})
	now.Hosts[0].Address = "10.0.0.7"
	before, _ := now.Target(t, "db1", Name, h, false)
	if err := pki.Ensure(t.Context(), before, Name); err != nil {
		t.Fatal(err)
	}
	now.Hosts[0].Address = "10.0.0.1"
	h.Put(walPath, walHead(1, 0xc1))
	h.Put(configPath, "data-dir: /var/lib/etcd/orders\ninitial-advertise-peer-urls: https://10.0.0.7:2380\nadvertise-client-urls: https://10.0.0.7:2379\n")
	h.SetUnit(modules.Unit{Name: unit, ActiveState: "active", UnitFileState: "enabled", InvocationID: "1", Started: time.Now().Add(time.Hour)})
	shown := h.Content(pki.CertificatePath(Name))

	target, _ := now.Target(t, "db1", Name, h, false)
	checked := now.Action(t, "db1", Name, "check").Do(t.Context(), target)
	_, applied := now.Apply(t, "db1", Name, h, false)
	for name, err := range map[string]error{"check": checked, "apply": applied} {
		if !runner.IsRefused(err) ||
			!strings.Contains(err.Error(), "the etcd member runs on db1 with the client address https://10.0.0.7:2379") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if h.Content(pki.CertificatePath(Name)) != shown {
		t.Error("etcd runs on at 10.0.0.7, with a certificate for another address")
	}

	h.SetUnit(modules.Unit{Name: unit, ActiveState: "inactive"})
	if err := now.Action(t, "db1", Name, "check").Do(t.Context(), target); err != nil {
		t.Errorf("check, once it is stopped: %v", err)
	}
}

// All members have the same port, so nobody can move it host by host.
func TestTheClientPortStays(t *testing.T) {
	c, h := newInventory("client_port: 2389"), bareHost("3.5.16-4")
	h.Put(walPath, walHead(1, 0xc1))
	h.Put(configPath, ownConfig+"advertise-client-urls: http://10.0.0.1:2379\n")
	h.SetUnit(modules.Unit{Name: unit, ActiveState: "active", UnitFileState: "enabled"})
	target, _ := c.Target(t, "db1", Name, h, false)
	err := c.Action(t, "db1", Name, "check").Do(t.Context(), target)
	if !runner.IsRefused(err) ||
		!strings.Contains(err.Error(), "with the client port 2379, but the inventory says 2389") ||
		!strings.Contains(err.Error(), "set etcd.client_port: 2379") {
		t.Error(err)
	}
}

// The first refusal has all steps, so that the next run succeeds.
func TestAllStepsOfAMoveAreReportedAtOnce(t *testing.T) {
	c, h := newInventory("client_port: 2389"), bareHost("3.5.16-4")
	c.Hosts[0].Groups = []string{Name, "postgres"}
	h.Put(walPath, walHead(0xab, 0xc1))
	h.Put(configPath, "data-dir: /var/lib/etcd/orders\nadvertise-client-urls: http://10.0.0.7:2389\n")
	h.SetUnit(modules.Unit{Name: unit, ActiveState: "active", UnitFileState: "enabled"})
	target, _ := c.Target(t, "db1", Name, h, false)
	err := c.Action(t, "db1", Name, "check").Do(t.Context(), target)
	if !runner.IsRefused(err) {
		t.Fatalf("not refused: %v", err)
	}
	for _, want := range []string{
		"`etcdctl --endpoints=http://127.0.0.1:2389 member update ab --peer-urls=http://10.0.0.1:2380`",
		"`sudo systemctl stop patroni etcd` on db1",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("it does not say %s: %v", want, err)
		}
	}
}
