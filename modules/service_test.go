package modules_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

func etcdService() modules.Service {
	return modules.Service{Name: "etcd", Reload: []string{"/etc/etcd/cert.pem"}, Restart: []string{"/etc/etcd/etcd.conf"}}
}

func etcdHost() *fake.Host {
	h := fake.New()
	h.Put("/etc/etcd/cert.pem", "cert 1")
	h.Put("/etc/etcd/etcd.conf", "conf 1")
	h.SetUnit(modules.Unit{Name: "etcd", UnitFileState: "enabled"})
	return h
}

func assertStale(t *testing.T, h *fake.Host, reload, restart []string) {
	t.Helper()
	gotReload, gotRestart, err := etcdService().Stale(context.Background(), h)
	if err != nil || !slices.Equal(gotReload, reload) || !slices.Equal(gotRestart, restart) {
		t.Errorf("reload %v, restart %v, error %v; want %v and %v", gotReload, gotRestart, err, reload, restart)
	}
}

func TestStaleFollowsDigests(t *testing.T) {
	cert, conf := []string{"/etc/etcd/cert.pem"}, []string{"/etc/etcd/etcd.conf"}
	h := etcdHost()
	assertStale(t, h, nil, nil) // the unit is not running
	if err := moduletest.Apply(t, h, etcdService()); err != nil {
		t.Fatal(err)
	}
	assertStale(t, h, nil, nil)

	h.Put("/etc/etcd/etcd.conf", "conf 1") // rewritten with the same content
	assertStale(t, h, nil, nil)
	h.Put("/etc/etcd/etcd.conf", "conf 2")
	h.Put("/etc/etcd/cert.pem", "cert 2")
	assertStale(t, h, cert, conf)

	if err := moduletest.Apply(t, h, etcdService()); err != nil { // reloads, and does not restart
		t.Fatal(err)
	}
	if strings.Contains(h.Log(), "restart ") || !strings.Contains(h.Log(), "job reload etcd.service") {
		t.Errorf("log:\n%s", h.Log())
	}
	assertStale(t, h, nil, conf)

	if err := moduletest.Apply(t, h, modules.Restart{Service: etcdService(), Why: "etcd.conf changed"}); err != nil {
		t.Fatal(err)
	}
	assertStale(t, h, nil, nil)
}

// Someone edits the file and reloads by hand. The repair restores exactly the content that pgrun had loaded, but the
// service still runs with the edited version.
func TestRepairedFileIsReloadedDespiteSameDigest(t *testing.T) {
	h := etcdHost()
	if err := moduletest.Apply(t, h, etcdService()); err != nil {
		t.Fatal(err)
	}
	h.Put("/etc/etcd/cert.pem", "edited by hand")
	if err := h.Job(context.Background(), "etcd", "reload"); err != nil {
		t.Fatal(err)
	}
	if err := moduletest.Apply(t, h, modules.File{Path: "/etc/etcd/cert.pem", Content: "cert 1"}); err != nil {
		t.Fatal(err)
	}
	// If a run is killed here, the file is the only trace of the repair.
	assertStale(t, h, []string{"/etc/etcd/cert.pem"}, nil)
	h.ClearLog()
	if err := moduletest.Apply(t, h, etcdService()); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(h.Log(), "job reload etcd.service") {
		t.Errorf("not reloaded:\n%s", h.Log())
	}
	assertStale(t, h, nil, nil)
	if c := moduletest.Check(t, h, etcdService()); c != nil {
		t.Errorf("a second run would still change something: %s", c.Summary)
	}
}

// Someone tries a change and then restores the file with its old mtime. The service still runs with the changed
// version.
func TestRestoredFileIsReloaded(t *testing.T) {
	for _, verb := range []string{"reload", "restart"} {
		h := etcdHost()
		if err := moduletest.Apply(t, h, etcdService()); err != nil {
			t.Fatal(err)
		}
		before, err := h.Lstat(context.Background(), "/etc/etcd/cert.pem")
		if err != nil {
			t.Fatal(err)
		}
		h.Put("/etc/etcd/cert.pem", "tried")
		if err := h.Job(context.Background(), "etcd", verb); err != nil {
			t.Fatal(err)
		}
		h.PutBack("/etc/etcd/cert.pem", "cert 1", before.ModTime)
		assertStale(t, h, []string{"/etc/etcd/cert.pem"}, nil)
		if err := moduletest.Apply(t, h, etcdService()); err != nil {
			t.Fatal(err)
		}
		assertStale(t, h, nil, nil)
	}
}

// The mtime of these files is the package's build time, which may be before the service started.
func TestUpgradeAfterBootNeedsRestart(t *testing.T) {
	const sums = "/var/lib/dpkg/info/etcd-server.md5sums"
	service := modules.Service{Name: "etcd", Restart: []string{sums}}
	h := etcdHost()
	h.PutBack(sums, "old", time.Unix(1, 0))
	h.SetUnit(modules.Unit{Name: "etcd", UnitFileState: "enabled", ActiveState: "active"})
	for _, want := range []int{0, 1} {
		if _, restart, err := service.Stale(t.Context(), h); err != nil || len(restart) != want {
			t.Errorf("%v, %v, want %d", restart, err, want)
		}
		h.PutBack(sums, "new", time.Unix(2, 0))
	}
}

func TestStaleWithoutARecordUsesTimestamps(t *testing.T) {
	h := etcdHost()
	h.SetUnit(modules.Unit{Name: "etcd", UnitFileState: "enabled", ActiveState: "active"})
	assertStale(t, h, nil, nil)
	h.Put("/etc/etcd/etcd.conf", "conf 2")
	assertStale(t, h, nil, []string{"/etc/etcd/etcd.conf"})

	// A reload records the certificate. It must not record the file that needs a restart as if the process had been
	// started with it.
	h.Put("/etc/etcd/cert.pem", "cert 2")
	if err := moduletest.Apply(t, h, etcdService()); err != nil {
		t.Fatal(err)
	}
	assertStale(t, h, nil, []string{"/etc/etcd/etcd.conf"})

	// After a manual restart, the record belongs to a different invocation.
	if err := h.Job(context.Background(), "etcd", "restart"); err != nil {
		t.Fatal(err)
	}
	assertStale(t, h, nil, nil)
}

func TestServiceReportsFailure(t *testing.T) {
	h := etcdHost()
	h.OnJob("etcd", func(string) error { return errors.New("the port is taken") })
	if err := moduletest.Apply(t, h, etcdService()); err == nil || !strings.Contains(err.Error(), "the port is taken") {
		t.Error(err)
	}
	if len(h.Tree("/run/pgrun/units")) != 0 {
		t.Error("a start that failed is recorded")
	}
}

// If a start is merged with one from an earlier run, it is unknown which files the process has read.
func TestStartInProgressRecordsNothing(t *testing.T) {
	h := etcdHost()
	h.SetUnit(modules.Unit{
		Name: "etcd", UnitFileState: "enabled", ActiveState: "activating", SubState: "start", InvocationID: "1", Started: h.Now(),
	})
	h.Put("/etc/etcd/etcd.conf", "conf 2")
	if err := moduletest.Apply(t, h, etcdService()); err != nil {
		t.Fatal(err)
	}
	assertStale(t, h, nil, []string{"/etc/etcd/etcd.conf"})
}

// systemd starts the unit on its own between check and apply.
func TestNoBlockStartOfAlreadyStartingUnit(t *testing.T) {
	for _, state := range []string{"auto-restart", "auto-restart-queued"} {
		m := etcdService()
		m.NoBlock, m.Deadline = true, 50*time.Millisecond
		h := etcdHost()
		unit := modules.Unit{Name: "etcd", UnitFileState: "enabled", ActiveState: "activating", SubState: state, InvocationID: "1"}
		h.SetUnit(unit)
		change := moduletest.Check(t, h, m)
		if change == nil {
			t.Fatalf("%s is taken for running", state)
		}
		unit.SubState, unit.InvocationID, unit.Started = "start", "2", h.Now()
		h.SetUnit(unit)
		h.Put("/etc/etcd/etcd.conf", "conf 2")
		if err := change.Apply(context.Background(), h); err != nil {
			t.Error(err)
		}
		assertStale(t, h, nil, []string{"/etc/etcd/etcd.conf"})
	}
}

func TestServiceThatSystemdDidNotStart(t *testing.T) {
	h := etcdHost()
	h.OnJob("etcd", func(string) error { return fake.NothingDone{} })
	if err := moduletest.Apply(t, h, etcdService()); err == nil ||
		!strings.Contains(err.Error(), "etcd.service is inactive after its start") {
		t.Error(err)
	}
}

func TestServiceThatIsAbsentNeitherRunsNorStarts(t *testing.T) {
	if c := moduletest.Check(t, fake.New(), modules.Service{Name: "x", Stopped: true, Disabled: true}); c != nil {
		t.Error(c.Summary)
	}
	c := moduletest.Check(t, fake.New(), modules.Service{Name: "x"})
	if c == nil || !strings.Contains(c.Summary, "not known to systemd") {
		t.Errorf("%+v", c)
	}
}

func TestNamesStayData(t *testing.T) {
	ctx := context.Background()
	for _, text := range moduletest.Hostile() {
		for _, m := range []modules.Module{
			modules.User{Name: text}, modules.User{Name: "a", Group: text},
			modules.User{Name: "a", Shell: text}, modules.Sysctl{Name: text}, modules.Sysctl{Name: "x", Values: map[string]string{text: "1"}},
		} {
			if _, err := m.Check(ctx, fake.New()); err == nil {
				t.Errorf("%T takes %q", m, text)
			}
		}
	}
	for _, text := range []string{"$(id)", "-x", "two\nlines", "../x", "a b"} {
		if _, err := (modules.Service{Name: text}).Check(ctx, fake.New()); err == nil {
			t.Errorf("Service takes %q", text)
		}
	}
}
