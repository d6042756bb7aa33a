package apt_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
)

const noCluster = "/etc/postgresql-common/createcluster.d/pgrun.conf"

func allRolePackages() apt.Together {
	return apt.Together{
		{Names: []string{"etcd-server"}, Hold: true, Services: []string{"etcd"}},
		{Names: []string{"postgresql-17"}, Hold: true, Services: []string{"postgresql"}, Preseed: map[string]string{noCluster: "create_main_cluster = off\n"}},
		{Names: []string{"haproxy"}, Hold: true, Services: []string{"haproxy"}, Versions: map[string]string{"haproxy": "3.0.11*"}},
		{Names: []string{"jq"}},
	}
}

func hostWithSources() *fake.Host {
	h := fake.New()
	h.Offer(
		fake.Package{Name: "etcd-server", Version: "3.5.16-4"}, fake.Package{Name: "postgresql-17", Version: "17.11-0+deb13u1"},
		fake.Package{Name: "haproxy", Version: "3.0.11-1"}, fake.Package{Name: "jq", Version: "1.7"},
	)
	return h
}

func TestPackagesOfAllRolesComeInOneTransaction(t *testing.T) {
	h := hostWithSources()
	if err := moduletest.Apply(t, h, allRolePackages()); err != nil {
		t.Fatal(err)
	}
	var commands []string
	for line := range strings.Lines(h.Log()) {
		if !strings.HasPrefix(line, "  | ") {
			commands = append(commands, strings.TrimSpace(line))
		}
	}
	want := []string{
		"mkdir /etc/postgresql-common/createcluster.d root:root 0755",
		"write " + noCluster + " root:root 0644",
		"write /usr/sbin/policy-rc.d root:root 0755",
		"exec apt-get install " + aptOptions + " -- etcd-server postgresql-17 \"haproxy=3.0.11*\"",
		"remove /usr/sbin/policy-rc.d",
		"exec apt-mark hold etcd-server postgresql-17 haproxy",
	}
	if got := strings.Join(commands, "\n"); got != strings.Join(want, "\n") {
		t.Errorf("got:\n%s", h.Log())
	}
	if !strings.Contains(h.Log(), "in etcd|etcd.service|etcd@*|haproxy|haproxy.service|haproxy@*|postgresql|postgresql.service|postgresql@*) exit 101") {
		t.Errorf("some service may start:\n%s", h.Log())
	}
}

// An upgrade interrupts a service, so this step must not upgrade.
func TestInstalledPackagesStayAsTheyAre(t *testing.T) {
	h := hostWithSources()
	h.Install(fake.Package{Name: "haproxy", Version: "2.9.1-1"}, fake.Package{Name: "postgresql-17", Version: "17.1-1"})
	if err := moduletest.Apply(t, h, allRolePackages()); err != nil {
		t.Fatal(err)
	}
	if log := h.Log(); !strings.Contains(log, "-- etcd-server\n") || !strings.Contains(log, "hold etcd-server\n") || strings.Contains(log, noCluster) {
		t.Errorf("got:\n%s", log)
	}
	if c := moduletest.Check(t, h, allRolePackages()); c != nil {
		t.Errorf("it still wants: %s", c.Summary)
	}
}

// A running service may depend on the existing file.
func TestPreseededFilesReplaceNone(t *testing.T) {
	h := hostWithSources()
	h.Put(noCluster, "# an administrator's\n")
	if err := moduletest.Apply(t, h, allRolePackages()); err != nil || h.Content(noCluster) != "# an administrator's\n" {
		t.Errorf("%v\n%s", err, h.Log())
	}
}

// If the services of one package are unknown, no service starts.
func TestUnknownServicesDoNotStart(t *testing.T) {
	h := hostWithSources()
	if err := moduletest.Apply(t, h, append(allRolePackages(), apt.Packages{Names: []string{"jq"},
		Hold: true})); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(h.Log(), "installation ends; a leftover may be deleted.\n  | exit 101\n") {
		t.Errorf("got:\n%s", h.Log())
	}
}

// Check mode lists a package once, even though its role also requires it.
func TestCheckModePredictsTheInstallation(t *testing.T) {
	h := hostWithSources()
	h.Install(fake.Package{Name: "etcd-server", Version: "3.4.1-1", Status: "deinstall ok config-files"})
	preview := checkmode.NewPreview(h)
	change := moduletest.Check(t, preview, allRolePackages())
	if change == nil || change.Summary != "not installed: etcd-server, postgresql-17, haproxy" {
		t.Fatalf("%+v", change)
	}
	preview.Foresee(change.Foresees)
	for _, part := range allRolePackages()[:3] {
		if c := moduletest.Check(t, preview, part); c != nil {
			t.Errorf("%s would change once more: %s", part, c.Summary)
		}
	}
	if c := moduletest.Check(t, preview, allRolePackages()[3]); c == nil {
		t.Error("a package that would not come is not reported")
	}
}
