package lab

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"
)

func exampleLab(t *testing.T, names ...string) *Lab {
	t.Helper()
	l := &Lab{Config: Config{Hosts: names, Dir: t.TempDir(), Subnet: netip.MustParsePrefix("10.89.7.0/24")}.withDefaults()}
	for i, name := range names {
		l.Hosts = append(l.Hosts, &Host{Name: name, Address: hostAddress(l.Subnet, i),
			keys: []string{"ssh-ed25519 AAAA root@" + name}})
	}
	if err := l.prepareDir(); err != nil {
		t.Fatal(err)
	}
	if err := l.writeFiles(); err != nil {
		t.Fatal(err)
	}
	return l
}

func TestInventory(t *testing.T) {
	cases := map[string][]string{
		"db1 db2 db3 lb1": {"balancers", "etcd", "postgres"},
		"db1":             {"etcd", "postgres"},
		"one":             nil,
	}
	for names, want := range cases {
		t.Run(names, func(t *testing.T) {
			l := exampleLab(t, strings.Fields(names)...)
			text, err := os.ReadFile(l.Inventory())
			if err != nil {
				t.Fatal(err)
			}
			var inventory struct {
				All struct {
					Vars     map[string]any
					Hosts    map[string]map[string]string
					Children map[string]any
				}
			}
			if err := yaml.Unmarshal(text, &inventory); err != nil {
				t.Fatalf("%v\n%s", err, text)
			}
			var groups []string
			for name := range inventory.All.Children {
				groups = append(groups, name)
			}
			if slices.Sort(groups); !slices.Equal(groups, want) {
				t.Errorf("groups %v, want %v", groups, want)
			}
			for i, h := range l.Hosts {
				if got := inventory.All.Hosts[h.Name]["ansible_host"]; got != hostAddress(l.Subnet, i).String() {
					t.Errorf("%s is at %q", h.Name, got)
				}
			}
		})
	}
}

func TestKnownHosts(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(exampleLab(t, "db1", "db2").Dir, "known_hosts"))
	if want := "10.89.7.11 ssh-ed25519 AAAA\n10.89.7.12 ssh-ed25519 AAAA\n"; err != nil || string(text) != want {
		t.Errorf("got %q, %v; want %q", text, err, want)
	}
}

func TestSecretsDiffer(t *testing.T) {
	l, seen := exampleLab(t, "db1"), map[string]bool{}
	for _, name := range []string{"superuser", "replication", "rewind", "restapi", "app", "haproxy"} {
		secret, err := l.Secret(name)
		if err != nil || len(secret) < 20 || seen[secret] {
			t.Errorf("%s: %q, %v", name, secret, err)
		}
		seen[secret] = true
	}
}

func TestValidate(t *testing.T) {
	cases := map[string]Config{
		"upper case":      {Name: "Demo", Hosts: []string{"db1"}},
		"a flag":          {Name: "-f", Hosts: []string{"db1"}},
		"unknown release": {Release: "sarge", Hosts: []string{"db1"}},
		"no hosts":        {},
		"older and bare":  {Older: true, Bare: true, Hosts: []string{"db1"}},
	}
	for name, config := range cases {
		t.Run(name, func(t *testing.T) {
			if config.withDefaults().validate() == nil {
				t.Errorf("%+v is taken", config)
			}
		})
	}
	if err := Default().validate(); err != nil {
		t.Error(err)
	}
}

func TestLeader(t *testing.T) {
	members := []Member{{Name: "db1", Role: "replica", State: "streaming"}, {Name: "db2", Role: "leader", State: "running"}}
	if got := Leader(members); got == nil || got.Name != "db2" {
		t.Errorf("leader is %+v", got)
	}
	members[1].State = "stopped"
	if got := Leader(members); got != nil {
		t.Errorf("a stopped leader leads: %+v", got)
	}
}

func TestBalancersShareAnAddress(t *testing.T) {
	for names, want := range map[string]string{"db1": "invalid IP", "db1 lb1": "10.89.7.12", "db1 lb1 lb2": "10.89.7.10"} {
		l := exampleLab(t, strings.Fields(names)...)
		text, err := os.ReadFile(l.Inventory())
		shared := strings.Contains(string(text), "keepalived: {virtual_ips: [10.89.7.10]}")
		if got := l.Entry().String(); err != nil || got != want || shared != (want == "10.89.7.10") {
			t.Errorf("%s: clients connect to %s, and shared is %t, %v", names, got, shared, err)
		}
	}
}

func TestExampleInventoriesGetLabAddresses(t *testing.T) {
	for _, names := range []string{"db1 lb1", "db1 lb1 lb2", "db1"} {
		got := exampleLab(t, strings.Fields(names)...).Here("db1: {ansible_host: 10.0.0.11, keepalived: {virtual_ips: " +
			"[10.0.0.20]}}")
		if want := "db1: {ansible_host: 10.89.7.11, keepalived: {virtual_ips: [10.89.7.10]}}"; got != want {
			t.Errorf("%s: got %s", names, got)
		}
	}
}

func TestTheClusterOfTheDemoIsNamedDemo(t *testing.T) {
	text, err := os.ReadFile("../../playbooks/examples/reference.yml")
	if err != nil {
		t.Fatal(err)
	}
	var inventory struct {
		All struct {
			Vars struct{ Cluster struct{ Name string } }
		}
	}
	if err := yaml.Unmarshal([]byte(exampleLab(t, "db1").Named(string(text))), &inventory); err != nil ||
		inventory.All.Vars.Cluster.Name != "demo" {
		t.Errorf("the cluster is %+v: %v", inventory.All.Vars.Cluster, err)
	}
}
