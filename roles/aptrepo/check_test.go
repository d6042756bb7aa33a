package aptrepo_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// singleHost is the only one of its cluster.
func singleHost(group, source string) roletest.Cluster {
	return roletest.Cluster{Name: "orders", Registry: roles.Registry(), Hosts: []roletest.Host{{
		Name: "h1", Address: "10.0.0.1", Groups: []string{group},
		Sections: map[string]string{"apt_repo": source, "cluster": "postgres_version: 17"},
	}}}
}

// runChecks runs the checks that ask the roles for their packages.
func runChecks(t *testing.T, c roletest.Cluster, h *fake.Host) error {
	t.Helper()
	asking := []string{"apt_repo"}
	if c.Hosts[0].Groups[0] == "postgres" {
		asking = append(asking, "postgres")
	}
	for _, role := range asking {
		target, _ := c.Target(t, "h1", role, h, false)
		if err := c.Action(t, "h1", role, "check").Do(t.Context(), target); err != nil {
			return err
		}
	}
	return nil
}

func TestBlockersAreRefusedInTheChecks(t *testing.T) {
	for _, c := range []struct{ group, file, want string }{
		{"postgres", "/etc/postgresql/17/main/postgresql.conf", "the Debian-managed cluster 17/main has port 5432"},
		{"balancers", "/etc/haproxy/haproxy.cfg", "haproxy.cfg on h1 was written by somebody else"},
		{"monitor", "/etc/prometheus/prometheus.yml", "prometheus.yml on h1 was written by somebody else"},
		{"backup", "/etc/pgbackrest.conf", "/etc/pgbackrest.conf"},
	} {
		t.Run(c.group, func(t *testing.T) {
			h := fake.New()
			if err := runChecks(t, singleHost(c.group, ""), h); err != nil {
				t.Fatalf("a bare host: %v", err)
			}
			h.Put(c.file, "port = 5432\n")
			h.SetUnit(modules.Unit{Name: "postgresql@17-main.service", ActiveState: "active"})
			wantRefusal(t, runChecks(t, singleHost(c.group, ""), h), c.want)
			if h.Log() != "" {
				t.Errorf("the host was changed:\n%s", h.Log())
			}
		})
	}
}

func TestASourceIsRefusedInTheChecks(t *testing.T) {
	c := singleHost("balancers", "{source: folder, path: /srv}")
	wantRefusal(t, runChecks(t, c, fake.New()), "has no index")
	c.Tagged = true
	if err := runChecks(t, c, fake.New()); err != nil {
		t.Errorf("with tags: %v", err)
	}
}

func wantRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if !runner.IsRefused(err) {
		t.Fatalf("not refused: %v", err)
	}
	if !strings.Contains(err.Error(), want) {
		t.Errorf("it does not say %q: %v", want, err)
	}
}

func jammyCluster(source string) roletest.Cluster {
	c := singleHost("etcd", source)
	c.Hosts[0].Facts = runner.Facts{OS: "ubuntu", Version: "22.04", Codename: "jammy"}
	return c
}

func TestOldEtcdIsRefusedInTheChecks(t *testing.T) {
	h := fake.New()
	wantRefusal(t, runChecks(t, jammyCluster(""), h), "etcd 3.3.25 is too old") // without lists
	h.Offer(fake.Package{Name: "etcd-server", Version: "3.3.25+dfsg-7"})
	wantRefusal(t, runChecks(t, jammyCluster(""), h), "etcd 3.3.25+dfsg-7 is too old")
	wantRefusal(t, runChecks(t, jammyCluster("source: distribution"), h), "apt.postgresql.org has no etcd")
	h.Offer(fake.Package{Name: "etcd-server", Version: "3.5.16-4"})
	if err := runChecks(t, jammyCluster(""), h); err != nil {
		t.Errorf("with a source of the host's own: %v", err)
	}
	h.Install(fake.Package{Name: "etcd-server", Version: "3.3.25+dfsg-7"})
	wantRefusal(t, runChecks(t, jammyCluster(""), h), "apt-get remove")
}

// The refusal recommends a source with a newer etcd, so the check must let that source be set up.
func TestEtcdOfASourceThatIsNotSetUpYet(t *testing.T) {
	for version, installed := range map[string]bool{"3.5.16-4": true, "3.3.25+dfsg-7": false} {
		c, h := jammyCluster("{source: folder, path: /srv/packages/}"), fake.New()
		h.Put("/srv/packages/Packages", "")
		h.Offer(fake.Package{Name: "etcd-server", Version: "3.3.25+dfsg-7"})
		h.Answer(func(modules.Command) (string, error) {
			h.Offer(fake.Package{Name: "etcd-server", Version: version})
			h.Offer(fake.Package{Name: "etcd-client", Version: version})
			return "", nil
		}, "apt-get", "update")
		if err := runChecks(t, c, h); err != nil {
			t.Fatal(err)
		}
		if steps, err := c.Apply(t, "h1", "apt_repo", h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if !installed {
			_, err := c.Apply(t, "h1", "etcd", h, false)
			wantRefusal(t, err, "is too old")
		}
		if strings.Contains(h.Log(), "apt-get install") != installed {
			t.Errorf("the source has %s:\n%s", version, h.Log())
		}
	}
}
