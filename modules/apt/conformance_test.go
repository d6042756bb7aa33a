package apt_test

import (
	_ "embed"
	"testing"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
)

// The fingerprint that gpg shows for the key, which was made for this test.
const fingerprint = "2DE3 ECE2 E64B F991 948B 13EF F89A FF7E E1C1 D067"

//go:embed testdata/key.asc
var key []byte

func testRepository() apt.Repository {
	return apt.Repository{
		Name: "pgdg", URIs: []string{"https://apt.postgresql.org/pub/repos/apt"}, Suites: []string{"trixie-pgdg"},
		Components: []string{"main"}, Key: key, Fingerprint: fingerprint,
	}
}

func TestConformance(t *testing.T) {
	offer := func(h *fake.Host) {
		h.Offer(fake.Package{Name: "etcd-server", Version: "3.5.16-4", Units: []string{"etcd"}}, fake.Package{Name: "jq", Version: "1.7"})
	}
	older := func(selection string) func(h *fake.Host) {
		return func(h *fake.Host) {
			offer(h)
			h.Install(fake.Package{Name: "etcd-server", Version: "3.5.15-1", Status: selection + " ok installed"})
		}
	}
	one := []string{"etcd-server"}
	for _, k := range []struct {
		name    string
		module  modules.Module
		arrange func(h *fake.Host) // nil: a bare machine
	}{
		{"packages", apt.Packages{Names: []string{"etcd-server", "jq"}, Preseed: map[string]string{"/etc/default/etcd": "X=1\n"}}, offer},
		{"packages of a version", apt.Packages{Names: one, Versions: map[string]string{"etcd-server": "3.5.16*"}}, older("install")},
		{"packages held", apt.Packages{Names: one, Hold: true}, older("install")},
		{"packages held and newest", apt.Packages{Names: one, Hold: true, Latest: true}, older("hold")},
		{"packages fetched", apt.Packages{Names: one, Latest: true, Fetch: true}, older("hold")},
		{"packages after an interrupted dpkg", apt.Packages{Names: one}, func(h *fake.Host) {
			offer(h)
			h.Install(fake.Package{Name: "etcd-server", Version: "3.5.16-4", Status: "install ok half-configured"})
			h.Put("/var/lib/dpkg/updates/0000", "")
		}},
		{"packages after an interrupted unpacking", apt.Packages{Names: one}, func(h *fake.Host) {
			offer(h)
			h.Install(fake.Package{Name: "etcd-server", Version: "3.5.16-4", Status: "install reinstreq half-installed"})
			h.Install(fake.Package{Name: "jq", Version: "1.7", Status: "install reinstreq unpacked"})
			h.Put("/var/lib/dpkg/updates/0000", "")
		}},
		{"packages after an interrupted run", apt.Packages{Names: one}, func(h *fake.Host) {
			older("install")(h)
			h.Put("/usr/sbin/policy-rc.d", "#!/bin/sh\n# pgrun: no service starts while packages are installed.\nexit 101\n")
		}},
		{"packages of all roles", apt.Together{{Names: one, Hold: true}, {Names: []string{"jq"}, Hold: true}}, older("install")},
		{"packages of all roles after an interrupted dpkg", apt.Together{{Names: one, Hold: true}}, func(h *fake.Host) {
			offer(h)
			h.Install(fake.Package{Name: "etcd-server", Version: "3.5.16-4", Status: "install reinstreq half-installed"})
			h.Put("/var/lib/dpkg/updates/0000", "")
		}},
		{"package lists", apt.Lists{}, nil},
		{"apt repository", testRepository(), nil},
		{"apt repository whose lists were not fetched", testRepository(), func(h *fake.Host) {
			h.Put("/etc/apt/keyrings/pgdg.asc", string(key))
		}},
		{"apt repository in a directory", apt.Repository{Name: "local", URIs: []string{"file:/srv/debs"},
			Suites: []string{"./"}, Trusted: true}, nil},
	} {
		t.Run(k.name, func(t *testing.T) {
			h := fake.New()
			if k.arrange != nil {
				k.arrange(h)
			}
			h.ClearLog()
			moduletest.Conform(t, h, k.module, h.Log)
		})
	}
}
