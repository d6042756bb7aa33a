package os

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func newInventory(section string) roletest.Cluster {
	return roletest.Cluster{
		Name: "orders",
		Registry: runner.Registry{
			{Name: Name, New: New},
			{Name: "server", Group: "postgres", New: func() runner.Role { return &server{} }},
			{Name: "balancer", Group: "balancers", New: func() runner.Role { return &balancer{} }},
		},
		Hosts: []roletest.Host{
			{Name: "db1", Address: "10.0.0.1", Groups: []string{"postgres"}, Sections: map[string]string{Name: section}},
			{Name: "lb1", Address: "10.0.0.2", Groups: []string{"balancers"}},
		},
	}
}

// server stands for a role with something that only pgrun upgrades.
type server struct{}

func (*server) Validate(*runner.View) {}

func (*server) Apply(context.Context, *runner.Target) error { return nil }

func (*server) Claims(*runner.View) runner.Claims {
	return runner.Claims{Packages: []string{"postgresql-17", "libc++"}, Units: []string{"patroni.service", "pooler@2.service"}, Doors: []runner.Door{{Purpose: runner.DoorServer}}}
}

// balancer stands for a role that routes clients to the leader.
type balancer struct{ server }

func (*balancer) Claims(*runner.View) runner.Claims {
	return runner.Claims{Doors: []runner.Door{{Purpose: runner.DoorWrites}}}
}

func TestValidate(t *testing.T) {
	for section, want := range map[string]string{
		"":                                   "",
		"transparent_huge_pages: always":     "problem: transparent_huge_pages:",
		"open_files: 10":                     "problem: open_files:",
		"time_servers: [ntp, 'fd00::1']":     "",
		"time_servers: ['a b']":              `problem: time_servers[0]: "a b" is not the name`,
		`time_servers: ["fe80::1%x\nNTP=y"]`: `problem: time_servers[0]: "fe80::1%x\nNTP=y" is not the name`,
		"sysctl: {vm.swappiness: '10'}":      "",
		"sysctl: {'a b': '1'}":               "problem: sysctl.a b:",
		"sysctl: {'/etc/passwd': '1'}":       "problem: sysctl./etc/passwd:",
		"sysctl: {net/../x: '1'}":            "problem: sysctl.net/../x:",
		`sysctl: {vm.swappiness: "1\n2"}`:    "problem: sysctl.vm.swappiness: has more than one line",
		"sysctl: {vm.swappiness: '1', vm/swappiness: '2'}": "problem: sysctl.vm/swappiness: is the same setting as " +
			"vm.swappiness",
	} {
		got := strings.Join(newInventory(section).Validate(t, "db1", Name).Lines(), "\n")
		if want == "" && got != "" || !strings.HasPrefix(got, want) {
			t.Errorf("%q reports %q, want %q", section, got, want)
		}
	}
}

// Hosts that an earlier pgrun set up have these very lines: no run changes them.
func TestHostsBlock(t *testing.T) {
	block := hostsBlock("orders", []runner.Peer{
		{Name: "db1", Address: netip.MustParseAddr("10.0.0.1")},
		{Name: "db2", Address: netip.MustParseAddr("10.0.0.2")},
	})
	const text = "# begin of pgrun's block: cluster orders\n10.0.0.1 db1\n10.0.0.2 db2\n# end of pgrun's block\n"
	const renamed = "# begin of pgrun's block: cluster x\n10.0.0.9 db9\n# end of pgrun's block\n"
	for name, c := range map[string]struct {
		block         modules.BlockInFile
		before, after string
	}{
		"empty":         {block, "", text},
		"at the end":    {block, "127.0.0.1 localhost\n", "127.0.0.1 localhost\n" + text},
		"no newline":    {block, "127.0.0.1 localhost", "127.0.0.1 localhost\n" + text},
		"already there": {block, "a\n" + text + "b\n", "a\n" + text + "b\n"},
		"in its place":  {block, "a\n" + renamed + "b\n", "a\n" + text + "b\n"},
		"taken away":    {hostsBlock("orders", nil), "a\n" + text + "b\n", "a\nb\n"},
	} {
		h := fake.New()
		h.Put(hostsFile, c.before)
		change, err := c.block.Check(t.Context(), h)
		if err == nil && change != nil {
			err = change.Apply(t.Context(), h)
		}
		if got := h.Content(hostsFile); err != nil || got != c.after || (change == nil) != (c.before == c.after) {
			t.Errorf("%s: %v\n%s", name, err, got)
		}
	}
}

// getaddrinfo merges all lines for a name, so localhost would resolve to a network address.
func TestTheBlockLeavesOutWhatIsNoNameOfAHost(t *testing.T) {
	block := hostsBlock("orders", []runner.Peer{
		{Name: "localhost", Address: netip.MustParseAddr("10.0.0.1")},
		{Name: "10.0.0.2", Address: netip.MustParseAddr("10.0.0.2")},
		{Name: "db3", Address: netip.MustParseAddr("10.0.0.3")},
	})
	if block.Block != "10.0.0.3 db3\n" {
		t.Errorf("the block is %q", block.Block)
	}
}

func TestDirtyBytesFitTheMemory(t *testing.T) {
	for memory, want := range map[int64][2]int64{
		512 << 20: {8 << 20, 64 << 20},
		2 << 30:   {32 << 20, 256 << 20},
		64 << 30:  {64 << 20, 512 << 20},
	} {
		background, limit := dirtyBytes(memory)
		if background != want[0] || limit != want[1] || background >= limit {
			t.Errorf("%d: %d and %d, want %v", memory, background, limit, want)
		}
	}
}

func TestSysctlKeysAsTheManualHasThem(t *testing.T) {
	for key, want := range map[string]string{
		"vm.swappiness":                    "vm.swappiness",
		"vm/swappiness":                    "vm.swappiness",
		"net/ipv4/conf/eth0.100/rp_filter": "net.ipv4.conf.eth0/100.rp_filter",
		"net.ipv4.conf.eth0/100.rp_filter": "net.ipv4.conf.eth0/100.rp_filter",
	} {
		if got := toDottedKey(key); got != want {
			t.Errorf("%s is %s, want %s", key, got, want)
		}
	}
}

func TestSysctlOfTheOperatorCounts(t *testing.T) {
	role := newInventory("sysctl: {vm.swappiness: '10', kernel.numa_balancing: ''}").Role(t, "db1", Name).(*Role)
	values := role.mergeSysctl(databaseSettings(4 << 30))
	if values["vm.swappiness"] != "10" {
		t.Errorf("vm.swappiness is %q", values["vm.swappiness"])
	}
	if _, ok := values["kernel.numa_balancing"]; ok {
		t.Error("kernel.numa_balancing was to be left alone")
	}
}
