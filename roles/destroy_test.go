package roles_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	ordersData = "/var/lib/postgresql/17/orders"
	written    = "# Written by pgrun: a change made here is lost at its next run.\n"
)

// doomed is a cluster of one host, with the machine of that host.
type doomed struct {
	roletest.Cluster
	*fake.Host
}

func newDoomed(files ...string) doomed {
	h := fake.New()
	for _, unit := range []string{"patroni", "etcd", "prometheus", "pgbackrest"} {
		h.Put("/etc/systemd/system/"+unit+".service.d/pgrun.conf", written)
	}
	for _, name := range files {
		h.Put(name, "")
	}
	var remove func(name string)
	remove = func(name string) {
		if stat, err := h.Lstat(context.Background(), name); err == nil && stat.Mode.IsDir() {
			names, _ := h.ReadDir(context.Background(), name)
			for _, inner := range names {
				remove(name + "/" + inner)
			}
		}
		h.Delete(name)
	}
	h.Answer(func(c modules.Command) (string, error) {
		for _, name := range c.Argv[slices.Index(c.Argv, "--")+1:] {
			remove(name)
		}
		return "", nil
	}, "rm")
	h.Say("", "mkdir")
	h.Say("", "mv")
	return doomed{Host: h, Cluster: roletest.Cluster{
		Name: "orders", Registry: roles.Registry(), Given: map[string]string{}, Hosts: []roletest.Host{{
			Name: "db1", Address: "10.0.0.11", Groups: []string{"etcd", "postgres", "backup", "monitor", "balancers"},
			Sections: map[string]string{},
		}},
	}}
}

func (d doomed) runSteps(t *testing.T, check bool, steps []runner.Step) error {
	for _, s := range steps {
		target, _ := d.Target(t, "db1", s.Role, d.Host, check)
		if err := d.Action(t, "db1", s.Role, s.Action).Do(t.Context(), target); err != nil {
			return err
		}
	}
	return nil
}

func (d doomed) destroy(t *testing.T) {
	t.Helper()
	if err := d.runSteps(t, false, stepsOf("destroy.yml")); err != nil {
		t.Fatal(err)
	}
}

func (d doomed) wantFiles(t *testing.T, exist bool, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := d.Lstat(t.Context(), name); (err == nil) != exist {
			t.Errorf("%s exists: %t", name, !exist)
		}
	}
}

func TestDestroyDeletesOnlyWhatIsTheClusters(t *testing.T) {
	gone := []string{
		ordersData + "/base/1", ordersData + ".before-20260101-101010/x", ordersData + ".diverged-20260101T101010Z/x",
		"/var/lib/postgresql/16/orders/x", "/srv/space/PG_17_1/x", "/var/lib/etcd/orders/member/wal/0",
		"/var/lib/pgrun/etcd-orders.json", "/var/lib/pgrun/orders.restore.census.json", "/etc/prometheus/prometheus.yml",
		"/etc/systemd/system/pgrun-backup-full.timer", "/var/lib/pgbackrest/backup/orders/backup.info",
		ordersData + ".restored.promoted",
	}
	stay := []string{
		ordersData + ".bak/x", ordersData + "-eu/x", ordersData + "/lost+found/x", "/srv/space/mine", "/srv/space/PG_15_1/x",
		"/var/lib/postgresql/15/orders/x", "/etc/postgresql/15/orders/postgresql.conf", "/var/lib/etcd/orders/members.txt",
		"/etc/haproxy/haproxy.cfg", "/var/lib/pgbackrest/backup/stock/backup.info", "/etc/pgbackrest-stock/pgbackrest.conf",
		"/var/lib/pgbackrest/destroyed-1/backup/orders/x", "/etc/systemd/system/pgrun-backup-full-stock.timer",
		"/srv/linked/x", "/etc/pgrun/inventory.yml",
	}
	d := newDoomed(slices.Concat(gone, stay)...)
	d.Given["backups"] = "delete"
	d.PutLink(ordersData+"/pg_tblspc/1", "/srv/space")
	d.PutLink(ordersData+".restored", "/srv/linked")
	d.SetUnit(modules.Unit{Name: "haproxy.service", LoadState: "loaded", ActiveState: "active"})
	if err := d.runSteps(t, true, stepsOf("destroy.yml")); err != nil {
		t.Fatal(err)
	}
	d.wantFiles(t, true, gone...)
	d.destroy(t)
	d.wantFiles(t, false, append(gone, "/var/lib/pgrun/downtime-orders.json")...)
	d.wantFiles(t, true, stay...)
	if unit, _ := d.Unit(t.Context(), "haproxy.service"); !unit.Running() {
		t.Error("somebody else's HAProxy was stopped")
	}
}

func TestDestroyKeepsBackupsAndASharedMonitor(t *testing.T) {
	stay := []string{"/var/lib/pgbackrest/backup/orders/backup.info", "/etc/prometheus/prometheus.yml"}
	d := newDoomed(stay...)
	d.Watch.Clusters = []runner.Watched{{Name: "stock"}}
	d.destroy(t)
	d.wantFiles(t, true, stay...) // mv is a stub
	if !strings.Contains(d.Log(), "/var/lib/pgbackrest/backup/orders /var/lib/pgbackrest/destroyed-") {
		t.Errorf("the backups were not set aside:\n%s", d.Log())
	}
}

func TestDestroySparesDataWherePatroniWasNeverSetUp(t *testing.T) {
	d := newDoomed(ordersData + "/PG_VERSION")
	d.Delete("/etc/systemd/system/patroni.service.d/pgrun.conf")
	d.destroy(t)
	d.wantFiles(t, true, ordersData+"/PG_VERSION")
	d.Put(conf.Path, conf.Written+"\nscope: orders\n")
	d.destroy(t)
	d.wantFiles(t, false, ordersData+"/PG_VERSION")
}

func TestResumedDestroyRemembersItsList(t *testing.T) {
	d := newDoomed("/srv/space/PG_17_1/x")
	d.PutLink(ordersData+"/pg_tblspc/1", "/srv/space")
	if err := d.runSteps(t, false, []runner.Step{{Role: "cluster", Action: "destroy-begin"}}); err != nil {
		t.Fatal(err)
	}
	d.Delete(ordersData + "/pg_tblspc/1")
	if err := d.runSteps(t, false, stepsOf("start.yml")); !runner.IsRefused(err) {
		t.Errorf("start.yml: %v", err)
	}
	d.destroy(t)
	d.wantFiles(t, false, "/srv/space/PG_17_1/x")
}

func TestDestroyRefusesBeforeAnyChange(t *testing.T) {
	for want, prepare := range map[string]func(doomed){
		"the cluster stock": func(d doomed) { d.Put("/etc/patroni/config.yml", "scope: stock") },
		"the cluster shop":  func(d doomed) { d.Put("/etc/etcd/etcd.yml", "initial-cluster-token: shop") },
		"the cluster mail":  func(d doomed) { d.Put("/etc/pgbackrest/pgbackrest.conf", written+"\n[mail]\n") },
		"postgres.data_dir": func(d doomed) { d.Put("/etc/patroni/config.yml", "postgresql: {data_dir: /srv/17/orders}") },
		"must remain":       func(d doomed) { d.Hosts[0].Sections["pgbackrest"] = "folder: " + ordersData + "/backups" },
		"not a data directory": func(d doomed) {
			d.Put("/etc/PG_17_1/x", "")
			d.PutLink(ordersData+"/pg_tblspc/1", "/etc")
		},
		"not mounted": func(d doomed) {
			d.SetUnit(modules.Unit{Name: "var-lib-postgresql.mount", LoadState: "loaded", ActiveState: "inactive"})
		},
		"10.0.0.99 on port 5000": func(d doomed) { d.Put("/proc/net/tcp", "0: 0B00000A:1388 6300000A:9000 01\n") },
	} {
		d := newDoomed(ordersData + "/x")
		prepare(d)
		err := d.runSteps(t, false, stepsOf("destroy.yml"))
		if !runner.IsRefused(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want a refusal with %q", err, want)
		}
		d.wantFiles(t, true, ordersData+"/x")
		d.wantFiles(t, false, "/var/lib/pgrun/downtime-orders.json")
	}
}

func TestNothingIsDeletedWithoutAListOrUnderARunningService(t *testing.T) {
	d := newDoomed(ordersData + "/x")
	steps := []runner.Step{{Role: "cluster", Action: "destroy-begin"}, {Role: "cluster", Action: "destroy-files"}}
	if err := d.runSteps(t, false, steps[1:]); err != nil {
		t.Fatal(err)
	}
	d.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: "active"})
	if err := d.runSteps(t, false, steps); !runner.IsRefused(err) {
		t.Errorf("%v, want a refusal", err)
	}
	d.wantFiles(t, true, ordersData+"/x")
}

func TestDestroyKeepsWALThatTheBackupsLack(t *testing.T) {
	segment := ordersData + "/pg_wal/00000001000000000000001C"
	d := newDoomed(segment, ordersData+"/pg_wal/archive_status/00000001000000000000001C.ready")
	d.Hosts[0].Sections["cluster"] = "postgres_version: 17"
	if err := d.runSteps(t, false, stepsOf("destroy.yml")); !strings.Contains(fmt.Sprint(err), "on is not archived") {
		t.Error(err)
	}
	d.wantFiles(t, true, segment)
	d.Given["force"] = "true"
	d.destroy(t)
	d.wantFiles(t, false, segment)
}
