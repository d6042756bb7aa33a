package updates

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func newView(group string) *runner.View {
	return &runner.View{Host: runner.Peer{Name: "db1", Groups: []string{group}, Claims: []runner.Claims{
		{Units: []string{"patroni.service"}, Packages: []string{"patroni", "postgresql-common"}},
	}}}
}

func TestFind(t *testing.T) {
	h := fake.New()
	h.Say(`The following packages have been kept back:
  haproxy patroni
  pgbackrest
The following packages will be upgraded:
  libc6
Inst libc6 [2.36-9] (2.36-10 Debian:12.9/stable [amd64]) []
Inst linux-image-6.1.0-30-amd64 (6.1.124-1 Debian-Security:12/stable-security [amd64])
Conf libc6 (2.36-10 Debian:12.9/stable [amd64])
Conf tzdata (2025a-1 Debian:12.9/stable [all])
`, "apt-get")
	got, err := Find(t.Context(), &runner.Observer{Reader: h})
	if err != nil || got.Summarize() != "libc6 2.36-9 -> 2.36-10, linux-image-6.1.0-30-amd64 6.1.124-1, tzdata 2025a-1" ||
		!slices.Equal(got.KeptBack, []string{"haproxy", "patroni", "pgbackrest"}) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestRefuseUnsafe(t *testing.T) {
	for _, c := range []struct {
		group   string
		update  Package
		refused bool
	}{
		{"postgres", Package{"libc6", "2.36-9+deb12u9", "2.36-9+deb12u10"}, false},
		{"postgres", Package{"libc6", "2.36-9", "2.41-12"}, true},
		{"balancers", Package{"libc6", "2.36-9", "2.41-12"}, false},
		{"postgres", Package{"locales", "2.39-0ubuntu8", "2.40-1ubuntu3"}, true},
		{"postgres", Package{"libicu72", "72.1-3", "72.1-3+deb12u1"}, false},
		{"postgres", Package{"libicu74", "74.1-1", "74.2-1"}, true},
		{"postgres", Package{"libicu76", "", "76.1-4"}, false}, // for another program
		{"postgres", Package{"postgresql-common", "277", "278"}, false},
		{"postgres", Package{"patroni", "4.0.6-1", "4.0.7-1"}, true},
	} {
		if err := (Pending{Packages: []Package{c.update}}).RefuseUnsafe(newView(c.group)); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestExplainReboot(t *testing.T) {
	const library = "7f00-7f10 r-xp 00001000 fe:01 1234      /usr/lib/libssl.so.3"
	for _, c := range []struct{ update, file, content, want string }{
		{"tzdata", "/proc/7/maps", library + "\n7f20-7f30 rw-s 00000000 00:01 5   /dev/zero (deleted)\n", ""},
		{"libssl3", "/proc/7/maps", library + "\n", "patroni has loaded libssl3"},
		{"tzdata", "/proc/7/maps", library + " (deleted)\n", "patroni runs with a former libssl.so.3"},
		{"libssl3", "/proc/8/maps", library + " (deleted)\n", ""},
		{"linux-image-amd64", "/other", "", "the update of linux-image-amd64 takes effect at boot"},
		{"tzdata", systemRequest, "", systemRequest + " exists"},
		{"tzdata", ownRequest, "predicted", "predicted"},
		{"tzdata", "/proc/stat", "btime 1\n", "the kernel 6.12.1 was installed since the boot"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := fake.New()
			h.Put("/boot/vmlinuz-6.12.1", "")
			h.Put("/proc/stat", fmt.Sprintf("cpu 1\nbtime %d\n", h.Now().Add(time.Minute).Unix()))
			time.Sleep(time.Until(h.Now().Add(time.Hour)))
			for pid, unit := range map[string]string{"7": "patroni", "8": "cron"} {
				h.Put("/proc/"+pid+"/stat", pid+" (a b) S 1 7")
				h.Put("/proc/"+pid+"/cgroup", "0::/system.slice/"+unit+".service\n")
			}
			h.Put("/var/lib/dpkg/info/libssl3:amd64.list", "/lib\n/lib/libssl.so.3\n")
			h.Put(c.file, c.content)
			o := &runner.Observer{View: newView("postgres"), Reader: h, Facts: runner.Facts{Arch: "amd64"}}
			if got, err := ExplainReboot(t.Context(), o, []Package{{Name: c.update}}); err != nil || got != c.want {
				t.Errorf("%+v: %q, %v", c, got, err)
			}
		})
	}
}

func TestDependenciesOfARollingUpgrade(t *testing.T) {
	for step, refused := range map[string]bool{
		"Inst patroni [4.0.6-1] (4.0.7-1 Debian)":                                    false,
		"Inst libc6 [2.36-9] (2.41-12 Debian)":                                       true,
		"Inst libicu76 (76.1-4 Debian)":                                              false,
		"Inst libicu76 (76.1-4 Debian)\nInst postgresql-17 [17.4-1] (17.5-1 Debian)": true,
	} {
		h := fake.New()
		h.Install(fake.Package{Name: "patroni", Version: "4.0.6-1"})
		h.Say(step, "apt-get")
		target := runner.NewTarget(&runner.Observer{View: newView("postgres"), Reader: h}, nil, false, 0)
		if err := CheckDependencies(t.Context(), target); runner.IsRefused(err) != refused {
			t.Errorf("%s: %v", step, err)
		}
	}
}

func TestOnlyTheNextReleaseIsInstalledAndOnlyOnRequest(t *testing.T) {
	for _, c := range []struct {
		system, given      string
		installed, offered int
		want               string
	}{
		{"debian", "", 12, 12, ""}, {"debian", "13", 12, 13, ""}, {"debian", "13", 13, 13, ""}, {"ubuntu", "", 13, 13, ""},
		{"debian", "", 12, 13, "release=13"}, {"debian", "13", 12, 12, "offer Debian 12, not 13"},
		{"debian", "14", 12, 14, "cannot skip"}, {"ubuntu", "", 12, 13, "only for Debian"},
	} {
		o := &runner.Observer{View: newView("balancers"), Given: map[string]string{"release": c.given}}
		o.Facts.OS = c.system
		err := judgeRelease(o, c.installed, c.offered)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAChangeOfReleaseKeepsTheClustersPackages(t *testing.T) {
	for removed, refused := range map[string]bool{"libssl3": false, "patroni": true} {
		pending := parseSimulation("Remv " + removed + " [1]\nInst libc6 [2.36-9] (2.41-12 Debian)\n")
		pending.Release = "13"
		if err := pending.RefuseUnsafe(newView("postgres")); (err != nil) != refused || !pending.ListChanged().Glibc {
			t.Errorf("%s: %v", removed, err)
		}
	}
}
