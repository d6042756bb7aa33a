package etcd

import (
	"context"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// packageSums changes with every version of the package.
const packageSums = "/var/lib/dpkg/info/etcd-server.md5sums"

// newInventory has the etcd hosts db1, db2, db3 and a balancer.
func newInventory(section string) roletest.Cluster {
	c := roletest.Cluster{
		Name:     "orders",
		Registry: runner.Registry{{Name: pki.Name, New: pki.New}, {Name: Name, Group: Name, New: New, Reads: []string{pki.Name}}},
		Patience: 5 * time.Second,
	}
	for _, m := range threeMembers() {
		c.Hosts = append(c.Hosts, roletest.Host{
			Name: m.Name, Address: m.Peer.Host.Addr().String(), Groups: []string{Name}, Sections: map[string]string{Name: section},
		})
	}
	c.Hosts = append(c.Hosts, roletest.Host{Name: "lb1", Address: "10.0.0.9", Groups: []string{"balancers"}})
	return c
}

// bareHost returns a host without etcd, on which it can be installed.
func bareHost(version string) *fake.Host {
	h := fake.New()
	h.Put("/lib/systemd/system/.keep", "")
	h.Offer(
		fake.Package{Name: "etcd-server", Version: version, Units: []string{"etcd.service"}, Users: []string{"etcd"},
			Files: map[string]string{packageSums: version + "\n"}},
		fake.Package{Name: "etcd-client", Version: version},
	)
	return h
}

// routeAnnouncements lets a host fetch the others' announcements.
func routeAnnouncements(h *fake.Host, others map[string]*fake.Host) {
	for _, m := range threeMembers() {
		other, ok := others[m.Name]
		if !ok || other == h {
			continue
		}
		h.Handle("GET", m.Peer.URL("/pgrun/etcd/no-data"), func(r modules.Request) (*modules.Response, error) {
			text := other.Announced(m.Peer.Host.String(), "/pgrun/etcd/no-data")
			if text == "" {
				return h.Get(context.Background(), modules.Request{URL: m.Peer.URL("/none")})
			}
			return &modules.Response{Status: 200, Header: map[string]string{}, Body: []byte(text)}, nil
		})
	}
}

// asMember returns a host that runs a member with data.
func asMember(t *testing.T, s *simulator, section string) *fake.Host {
	t.Helper()
	return asMemberOf(t, s, section, "3.5.16-4")
}

func asMemberOf(t *testing.T, s *simulator, section, version string) *fake.Host {
	t.Helper()
	h := bareHost(version)
	s.serveOn(h)
	s.joinOnStart(h, s.me)
	h.Put("/var/lib/etcd/orders/member/wal/0.wal", "log")
	if steps, err := newInventory(section).Apply(t, s.me, Name, h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	return h
}
