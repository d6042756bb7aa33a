package patroni_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/patroni/internal/sortorder"
	"github.com/pgrun/pgrun/runner"
)

func TestNewMemberThatSortsDifferently(t *testing.T) {
	const data = "/var/lib/postgresql/17/orders"
	for providers, want := range map[string]string{
		`[]`: "", `["b"]`: "", `["c"]`: "it has glibc 2.41 instead of 2.36.", `["i"]`: "it has ICU 76 instead of 72.",
	} {
		c, etcd := threeMembers(nil), etcdtest.New(etcdtest.Three("db1", "db2", "db3")...)
		newHost := func(glibc, icu string) *fake.Host {
			h := fake.New()
			const head = "Status: install ok installed\nArchitecture: amd64\n"
			h.Put("/var/lib/dpkg/status", "Package: libc6\n"+head+"Version: "+glibc+"\n\nPackage: postgresql-17\n"+head+
				"Version: 17.1-1\nDepends: libc6, libicu"+icu+" (>= 1)\n\n")
			for _, call := range []string{"range", "put"} {
				h.Handle("POST", "http://10.0.0.11:2379/v3/kv/"+call,
					func(r modules.Request) (*modules.Response, error) { return etcd.ServeAs("db1", r) })
			}
			h.Serve("GET", "http://10.0.0.11:8008/cluster", 200, `{"members": [{"name": "db1", "role": "leader"}]}`)
			h.Serve("GET", "http://10.0.0.11:8008/config", 200, `{"ttl": 30}`)
			return h
		}
		leader := newHost("2.36-9+deb12u9", "72")
		leader.Put(data+"/postmaster.pid", "")
		leader.Answer(func(c modules.Command) (string, error) {
			if strings.Contains(string(c.Stdin), "datallowconn") {
				return `[{"datname": "app"}]`, nil
			}
			return providers, nil
		}, psqlPath)
		target, steps := c.Target(t, "db1", "patroni", leader, false)
		if err := sortorder.Record(t.Context(), target); err != nil || len(steps.Warnings()) > 0 {
			t.Fatal(err, steps.Warnings())
		}
		target, _ = c.Target(t, "db2", "patroni", newHost("2.36-9+deb12u10", "72"), false)
		if err := sortorder.RefuseNewMember(t.Context(), target); err != nil {
			t.Errorf("%s, the same release: %v", providers, err)
		}
		target, _ = c.Target(t, "db2", "patroni", newHost("2.41-12", "76"), false)
		err := sortorder.RefuseNewMember(t.Context(), target)
		if runner.IsRefused(err) != (want != "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", providers, err, want)
		}
	}
}
