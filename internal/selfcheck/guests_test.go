package selfcheck_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/control"
)

// withGuest loads two clusters that share a backup host, after replacing one string in the inventory.
func withGuest(t *testing.T, old, with string) (*inventory.Inventory, *config.Problems) {
	t.Helper()
	text, err := os.ReadFile("integration/testdata/guest.yml")
	if err != nil || !strings.Contains(string(text), old) {
		t.Fatalf("the inventory lacks %q: %v", old, err)
	}
	changed := strings.NewReplacer("stock/ca.crt", "next.crt", "stock/secrets/ca.key", "secrets/next.key", "secrets/stock", "secrets/replication").Replace(strings.Replace(string(text), old, with, 1))
	problems := &config.Problems{}
	return inventory.Load([]string{withSecrets(t, []byte(changed))}, nil, problems), problems
}

func TestGuestsAreChecked(t *testing.T) {
	for _, x := range []struct{ old, with, playbook, limit, want string }{
		{"", "", "site.yml", "", ""},
		{"", "", "rolling-upgrade.yml", "", ""},
		{"", "", "reboot.yml", "", ""},
		{"", "", "reboot.yml", "orders", "interrupts its guest stock-backup1"},
		{"", "", "rolling-upgrade.yml", "orders", "excludes db2, stock-backup1"},
		{"", "", "rolling-upgrade.yml", "stock", "excludes db1, backup1"},
		{"guest_of: backup1", "", "site.yml", "stock", "set `guest_of: backup1`"},
		{"guest_of: backup1", "guest_of: backup9", "site.yml", "", `no host "backup9"`},
		{"guest_of: backup1", "guest_of: stock-backup1", "site.yml", "", "in the same cluster (stock)"},
		{"guest_of: backup1", "guest_of: db1", "site.yml", "", "db1 must be a dedicated backup host"},
		{"etcd: {hosts: {", "etcd: {hosts: {stock-backup1: {}, ", "site.yml", "", "only for a dedicated backup host"},
		{", members: true", ", members: false", "site.yml", "stock", "needs pki.members"},
		{"10.0.0.31, cluster", "10.0.0.32, cluster", "site.yml", "", "they are the same machine"},
		{"port: 8433, ", "", "site.yml", "", "8432 is the port of pgBackRest on backup1"},
		{"port: 8433, ", "", "site.yml", "orders", "8432 is the port"}, // the owner would close the port that the guest uses
		{"node_port: 9101", "node_port: 9100", "site.yml", "", "9100 is the port"},
		{"pgbackrest-stock", "pgbackrest/stock", "site.yml", "", "another cluster uses /var/lib/pgbackrest"},
		{"name: stock", "name: stock-of-all-the-shops", "site.yml", "", "too long"},
		{"monitor: {hosts: {db1: {}, ", "monitor: {hosts: {", "site.yml", "", "set up pgmonitor for the cluster orders too"},
	} {
		hosts, problems := withGuest(t, x.old, x.with)
		_, err := control.Prepare(t.Context(), control.Options{
			Registry: roles.Registry(), Inventory: hosts, Problems: problems, Limit: x.limit, Playbook: playbooks.Load(x.playbook, hosts.Files, problems),
		})
		if (err == nil) != (x.want == "") || !strings.Contains(fmt.Sprint(err), x.want) {
			t.Errorf("%+v: %v", x, err)
		}
	}
}

// The owner's firewall opens the guest's ports only to the guest's cluster.
func TestPortsOfAGuest(t *testing.T) {
	hosts, problems := withGuest(t, "", "")
	var got []string
	for _, p := range control.Ports(hosts, roles.Registry(), problems) {
		if slices.Contains(p.Hosts, "backup1") {
			got = append(got, fmt.Sprint(p.Number, p.Groups, p.Networks))
		}
	}
	if want := []string{"8432 [postgres] []", "8433 [] [10.0.0.12/32]", "9100 [monitor] []", "9101 [] [10.0.0.12/32]"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
