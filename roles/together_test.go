package roles_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/roletest"
)

func fullCluster() roletest.Cluster {
	sections := map[string]string{
		"apt_repo": "source: distribution", "haproxy": "{version: 3.0.11*, statistics_password: a-password-of-16}",
		"postgres": "packages: [postgresql-17-pgaudit]",
	}
	return roletest.Cluster{Name: "orders", Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.11", Groups: []string{"etcd", "postgres", "poolers"}, Sections: sections},
		{Name: "lb1", Address: "10.0.0.21", Groups: []string{"balancers"}, Sections: sections},
		{Name: "other", Address: "10.0.0.31", Sections: sections},
	}}
}

func bareHost() *fake.Host {
	h := fake.New()
	for _, name := range []string{
		"etcd-server", "etcd-client", "postgresql-17", "postgresql-client-17", "postgresql-17-pgaudit", "patroni", "python3-etcd", "pgbouncer",
	} {
		h.Offer(fake.Package{Name: name, Version: "99.0"})
	}
	h.Offer(fake.Package{Name: "haproxy", Version: "3.0.11-1"})
	return h
}

// Once a host's apt sources are set up, the packages of all its roles are installed together.
func TestPackagesOfAHostComeTogether(t *testing.T) {
	for _, host := range []string{"db1", "lb1", "other"} {
		h := bareHost()
		steps, err := fullCluster().Apply(t, host, "apt_repo", h, false)
		if err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		roletest.Golden(t, "together-"+host, steps.String()+"\n"+h.Log())
		if steps, err = fullCluster().Apply(t, host, "apt_repo", h, false); err != nil || len(steps.Changed()) > 0 {
			t.Errorf("the second run: %v\n%s", err, steps)
		}
	}
}

// An etcd that somebody else set up, without the package, must be able to start again.
func TestAnEtcdOfSomebodyElseStaysAsItIs(t *testing.T) {
	h := bareHost()
	h.SetUnit(modules.Unit{Name: "etcd.service", LoadState: "loaded", ActiveState: "active"})
	if steps, err := fullCluster().Apply(t, "db1", "apt_repo", h, false); err != nil ||
		strings.Contains(h.Log(), "etcd.service.d") {
		t.Errorf("%v\n%s%s", err, steps, h.Log())
	}
}

// A role refuses before anything on the host is changed, and the refusal comes from the role itself.
func TestNothingIsInstalledOnARefusedHost(t *testing.T) {
	for host, file := range map[string][2]string{
		"lb1": {"/etc/haproxy/haproxy.cfg", "# somebody's\n"},
		"db1": {"/etc/postgresql/17/main/postgresql.conf", "port = 5432\ndata_directory = '/var/lib/postgresql/17/orders'\n"},
	} {
		h := bareHost()
		h.Put(file[0], file[1])
		steps, err := fullCluster().Apply(t, host, "apt_repo", h, false)
		if err != nil || !strings.Contains(steps.String(), "skipped: packages of all roles") || h.Log() != "" {
			t.Errorf("%s: %v\n%s%s", host, err, steps, h.Log())
		}
	}
}

// Each further run of apt would cost seconds: in site.yml for logrotate, and in reboot.yml for nftables.
func TestToolsComeWithThePackagesOfAllRoles(t *testing.T) {
	for name, x := range map[string]struct {
		balancers          int
		isMasked, isTagged bool
		want               string
	}{
		"two balancers":        {balancers: 2, want: "haproxy logrotate nftables"},
		"nobody to hand over":  {balancers: 1, want: "haproxy logrotate"},
		"a masked timer":       {balancers: 2, isMasked: true, want: "haproxy nftables"},
		"tags may skip a role": {balancers: 1, isTagged: true, want: "haproxy"},
	} {
		sections := map[string]string{"apt_repo": "source: distribution", "keepalived": "virtual_ips: [10.0.0.20]",
			"haproxy": "statistics_password: a-password-of-16"}
		c := roletest.Cluster{Registry: roles.Registry(), Tagged: x.isTagged, Hosts: []roletest.Host{
			{Name: "lb1", Address: "10.0.0.21", Groups: []string{"balancers"}, Sections: sections},
			{Name: "lb2", Address: "10.0.0.22", Groups: []string{"balancers"}, Sections: sections},
		}[:x.balancers]}
		h := bareHost()
		for _, tool := range []string{"keepalived", "logrotate", "nftables"} {
			h.Offer(fake.Package{Name: tool, Version: "99.0"})
		}
		if x.isMasked {
			h.SetUnit(modules.Unit{Name: "logrotate.timer", LoadState: "masked"})
		}
		if steps, err := c.Apply(t, "lb1", "apt_repo", h, false); err != nil {
			t.Fatalf("%s: %v\n%s", name, err, steps)
		}
		log := h.Log()
		if strings.Count(log, "apt-get install") != 1 || !strings.Contains(log, " -- keepalived "+x.want+"\n") ||
			!strings.Contains(log, "apt-mark hold keepalived haproxy\n") ||
			strings.Contains(log, "nftables.service") != strings.Contains(x.want, "nftables") {
			t.Errorf("%s:\n%s", name, log)
		}
	}
}
