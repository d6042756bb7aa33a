package command

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

func TestConnectionStrings(t *testing.T) {
	endpoint := func(purpose, address string, port int) runner.Door {
		return runner.Door{Purpose: purpose, Address: netip.MustParseAddr(address), Port: port}
	}
	balanced := []runner.Door{endpoint(runner.DoorWrites, "10.0.0.20", 5000), endpoint(runner.DoorWrites, "fd00::21",
		5000)}
	servers := []runner.Door{endpoint(runner.DoorServer, "10.0.0.11", 5432), endpoint(runner.DoorServer, "10.0.0.12",
		5432)}
	app, odd := runner.Login{Role: "app", Database: "app"}, runner.Login{Role: "o'neill; x", Database: "a b/c"}
	for _, c := range []struct {
		way               connInfo
		uri, jdbc, dotnet string
	}{
		{connInfo{endpoints: balanced, login: app}, "postgresql://app@10.0.0.20:5000,[fd00::21]:5000/app?connect_timeout=3",
			"jdbc:postgresql://10.0.0.20:5000,[fd00::21]:5000/app?user=app&connectTimeout=3", "Host=10.0.0.20:5000,[fd00::21]:5000;Username=app;Database=app;Timeout=3"},
		{connInfo{endpoints: servers, login: app},
			"postgresql://app@10.0.0.11:5432,10.0.0.12:5432/app?target_session_attrs=read-write&connect_timeout=3",
			"jdbc:postgresql://10.0.0.11:5432,10.0.0.12:5432/app?user=app&targetServerType=primary&connectTimeout=3",
			"Host=10.0.0.11:5432,10.0.0.12:5432;Username=app;Database=app;Target Session Attributes=read-write;Timeout=3"},
		{connInfo{endpoints: servers[:1], login: odd, replica: true},
			"postgresql://o%27neill;%20x@10.0.0.11:5432/a%20b/c?target_session_attrs=prefer-standby&connect_timeout=10",
			"jdbc:postgresql://10.0.0.11:5432/a%20b%2Fc?user=o%27neill%3B+x&targetServerType=preferSecondary&" +
				"connectTimeout=10",
			`Host=10.0.0.11:5432;Username="o'neill; x";Database="a b/c";Target Session Attributes=prefer-standby;` +
				`Timeout=10`},
		{connInfo{endpoints: servers[:1], login: app, caPath: "ca.crt"},
			"postgresql://app@10.0.0.11:5432/app?target_session_attrs=read-write&" +
				"connect_timeout=10&sslmode=verify-full&sslrootcert=ca.crt",
			"jdbc:postgresql://10.0.0.11:5432/app?user=app&targetServerType=primary&" +
				"connectTimeout=10&sslmode=verify-full&sslrootcert=ca.crt",
			"Host=10.0.0.11:5432;Username=app;Database=app;Target Session Attributes=read-write;" +
				"Timeout=10;SSL Mode=VerifyFull;Root Certificate=ca.crt"},
	} {
		if got := c.way.libpqURI(); got != c.uri {
			t.Errorf("URI\n%s, want\n%s", got, c.uri)
		}
		if got := c.way.jdbcURL(); got != c.jdbc {
			t.Errorf("JDBC\n%s, want\n%s", got, c.jdbc)
		}
		if got := c.way.dotnetString(); got != c.dotnet {
			t.Errorf(".NET\n%s, want\n%s", got, c.dotnet)
		}
	}
}

// Clients connect through the balancers if there are any, and otherwise directly to the servers.
func TestAccess(t *testing.T) {
	const start = `all:
  vars:
    cluster: {networks: [10.0.0.0/24]}
    postgres:
      roles: [{name: people, nologin: true}, {name: reader, password: !file reader}, {name: app, password: !file app}]
      databases: [{name: shop, owner: app}]
  hosts: {db1: {ansible_host: 10.0.0.11}, db2: {ansible_host: 10.0.0.12}, lb1: {ansible_host: 10.0.0.21}, lb2: {ansible_host: 10.0.0.22}}
  children:
    postgres: {hosts: {"db[1:2]": {}}}
`
	for _, c := range []struct{ balancers, writes, reads string }{
		{"", "10.0.0.11:5432,10.0.0.12:5432", "10.0.0.11:5432,10.0.0.12:5432"},
		{"    balancers: {hosts: {\"lb[1:2]\": {}}}\n", "10.0.0.21:5000,10.0.0.22:5000", "10.0.0.21:5001,10.0.0.22:5001"},
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{"inventory.yml": start + c.balancers, "reader": "only-reads", "app": "correct-horse"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		problems := &config.Problems{}
		inv := inventory.LoadBeside(dir, []string{filepath.Join(dir, "inventory.yml")}, nil, problems)
		clusters := control.AccessTo(context.Background(), inv, roles.Registry(), true, problems)
		if err := problems.Err(); err != nil || len(clusters) != 1 {
			t.Fatalf("%v, %d clusters", err, len(clusters))
		}
		login, ok := clusters[0].Login("")
		if !ok || login.Role != "app" || login.Database != "shop" || login.Password.Reveal() != "correct-horse" {
			t.Errorf("login %+v", login)
		}
		if _, ok := clusters[0].Login("people"); ok {
			t.Error("a role that cannot log in is a login")
		}
		if w, r := (connInfo{endpoints: clusters[0].Writes}).hostList(),
			(connInfo{endpoints: clusters[0].Reads}).hostList(); w != c.writes || r != c.reads {
			t.Errorf("writes %s, reads %s", w, r)
		}
	}
}

// A name can contain any character, and must not corrupt the terminal.
func TestConnectionStringsArePrintable(t *testing.T) {
	w := connInfo{endpoints: []runner.Door{{Purpose: runner.DoorWrites, Address: netip.MustParseAddr("10.0.0.20"),
		Port: 5000}}, login: runner.Login{Role: "a\x1b[2J\nb", Database: "c\rd"}}
	text := w.describe("shop", "pgrun connect --exec")
	if strings.ContainsAny(text, "\x1b\r") || strings.Count(text, "\n") != 8 {
		t.Errorf("%q", text)
	}
}

// An invalid value is reported with its position, however other roles handle it.
func TestInvalidAddress(t *testing.T) {
	path := filepath.Join(t.TempDir(), "inventory.yml")
	text := "all:\n  hosts: {lb1: {ansible_host: 10.0.0.21}}\n  children: {balancers: {hosts: {lb1: {}}, vars: {keepalived: {virtual_ips: [10.0.0.300]}}}}\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	problems := &config.Problems{}
	inv := inventory.LoadBeside(filepath.Dir(path), []string{path}, nil, problems)
	control.AccessTo(t.Context(), inv, roles.Registry(), false, problems)
	if err := problems.Err(); err == nil || !strings.Contains(err.Error(), `"10.0.0.300" is not an IP address`) {
		t.Error(err)
	}
}

func TestChooseCluster(t *testing.T) {
	two := []control.Access{{Cluster: "shop"}, {Cluster: "stock"}}
	for name, want := range map[string]string{"": "shop, stock", "stok": `did you mean "stock"`} {
		if _, err := chooseCluster(two, name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", name, err)
		}
	}
	if a, err := chooseCluster(two[:1], ""); err != nil || a.Cluster != "shop" {
		t.Errorf("the only one: %+v, %v", a, err)
	}
}
