package selfcheck_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/control"
)

const twoClusters = `
all:
  vars:
    cluster: {networks: [10.1.0.0/24]}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    pgmonitor: {password: !file secrets/monitor, watched_by: orders}
  children:
    orders:
      vars: {cluster: {name: orders}}
      hosts: {db1: {ansible_host: 10.0.0.11}, mon1: {ansible_host: 10.0.0.41}}
    stock:
      vars:
        cluster: {name: stock}
        pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, next_certificate: !file next.crt, next_key: !file secrets/next.key}
        # more
      hosts: {db2: {ansible_host: 10.0.0.12}, db3: {ansible_host: 10.0.0.13}}
    etcd: {hosts: {db1: {}, db2: {}}}
    postgres: {hosts: {db1: {}, db2: {}, db3: {}}}
    monitor: {hosts: {mon1: {}}}
`

func planWithLimit(t *testing.T, text, playbook, limit string, skipped ...string) (*control.Plan, error) {
	t.Helper()
	problems := &config.Problems{}
	hosts := inventory.Load([]string{withSecrets(t, []byte(text))}, nil, problems)
	return control.Prepare(t.Context(), control.Options{
		Registry: roles.Registry(), Inventory: hosts, Problems: problems, Limit: limit, SkipTags: skipped, Playbook: playbooks.Load(playbook, hosts.Files, problems),
	})
}

// Mistakes that would leave a cluster unmonitored are found before any host is contacted.
func TestMistakesOfWatchedClusters(t *testing.T) {
	const other = "pgmonitor: {password: !file secrets/statistics}"
	const differs = "differs between stock and its monitor host mon1"
	for _, c := range []struct{ from, to, playbook, limit, want string }{
		{"", "", "site.yml", "", ""},
		{"10.0.0.11}", "10.0.0.11, cluster: {name: third}}", "site.yml", "", ""}, // the monitor host is alone in its cluster
		{"# more", "pgmonitor: {password: !file ./secrets/monitor}", "site.yml", "", ""},
		{"# more", other, "site.yml", "stock", differs},
		{"# more", other, "site.yml", "mon1", differs},
		{"# more", other, "switchover.yml", "stock", ""},
		{"watched_by: orders", "watched_by: mon1", "site.yml", "", `no cluster "mon1" with a host in the group monitor`},
		{"10.0.0.13}", "10.0.0.13, pgmonitor: {watched_by: ''}}", "site.yml", "", "but not for db3"},
		{"!file ca.crt", "!file gone.crt", "site.yml", "orders", "gone.crt"},
		{"!file ca.crt", "!file gone.crt", "pause.yml", "orders", ""},
		{"!file ca.crt", "!file secrets/ca.key", "site.yml", "orders", "write only certificates"},
		{"secrets/ca.key", "secrets/gone.key", "site.yml", "orders", ""}, // its secrets are not read
		{"name: stock", "name: ../stock", "site.yml", "orders", "is not a valid cluster name"},
		{"10.0.0.13", "10.0.0.12", "site.yml", "orders", "10.0.0.12"},
		{"", "", "rotate-ca.yml", "stock", "use -l 'stock,mon1'"},
		{"", "", "rotate-ca.yml", "db2,mon1", "all hosts of a cluster take part"},
	} {
		_, err := planWithLimit(t, strings.Replace(twoClusters, c.from, c.to, 1), c.playbook, c.limit)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// The monitor host receives the new CA of another cluster and keeps the CA of its own.
func TestRotationOfAWatchedCluster(t *testing.T) {
	plan, err := planWithLimit(t, twoClusters, "rotate-ca.yml", "stock,mon1")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, planned := range plan.Plays {
		for _, entry := range planned.Play.Roles {
			if slices.Contains(planned.Hosts, "mon1") || entry.Action == "sign" {
				got = append(got, fmt.Sprint(entry.Role, " ", entry.Action, planned.Hosts))
			}
		}
	}
	if want := []string{"pgmonitor introduce[mon1]", "pki sign[db2 db3]", "pgmonitor forget[mon1]"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	// Replacing a leaked key must not wait for a monitor host that is down.
	if plan, err = planWithLimit(t, twoClusters, "rotate-ca.yml", "stock", "watchers"); err != nil ||
		slices.Contains(plan.Hosts, "mon1") {
		t.Errorf("without the monitor host: %v", err)
	}
}
