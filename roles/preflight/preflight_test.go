package preflight

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const roomy = 50_000_000_000

// setFreeSpace makes df report a single 100 GB disk with this many bytes free.
func setFreeSpace(h *fake.Host, free int64) {
	h.Answer(func(c modules.Command) (string, error) { return df(c, free, "/"), nil }, "df")
}

// df prints a line for each directory in the command.
func df(c modules.Command, free int64, mount string) string {
	text := "    1B-blocks        Avail Mounted on\n"
	for range c.Argv[3:] {
		text += fmt.Sprintf("100000000000 %d %d %s\n", 100_000_000_000-free, free, mount)
	}
	return text
}

func inventory(facts runner.Facts) roletest.Cluster {
	return roletest.Cluster{
		Registry: runner.Registry{{Name: Name, New: New}, {Name: cluster.Name, New: cluster.New}, {Name: etcd.Name, Group: "etcd", New: etcd.New, Reads: []string{pki.Name}},
			{Name: haproxy.Name, Group: "balancers", New: haproxy.New, Reads: []string{cluster.Name, pki.Name}}, {Name: pki.Name, New: pki.New},
		},
		Hosts: []roletest.Host{{Name: "db1", Address: "10.0.0.1", Groups: []string{"etcd"}, Facts: facts, Sections: map[string]string{}}},
	}
}

func healthyHost() *fake.Host {
	h := fake.New()
	h.Put("/proc/1/comm", "systemd\n")
	h.Put("/run/dbus/system_bus_socket", "")
	h.Put("/proc/net/tcp", "")
	h.Say("C\nC.utf8\nPOSIX\n", "locale", "-a")
	setFreeSpace(h, roomy)
	h.Say("yes\n", "timedatectl")
	return h
}

func trixieFacts() runner.Facts {
	return runner.Facts{OS: "debian", Version: "13", Codename: "trixie", Memory: 4 << 30, Addresses: []netip.Addr{netip.MustParseAddr("10.0.0.1")}}
}

func TestAGoodHostPassesUnchanged(t *testing.T) {
	for _, check := range []bool{false, true} {
		steps, err := inventory(trixieFacts()).Apply(t, "db1", Name, healthyHost(), check)
		if err != nil || len(steps.Changed()) > 0 {
			t.Errorf("check %v: %v\n%s", check, err, steps)
		}
	}
}

func TestRefusalsNameEverything(t *testing.T) {
	facts := runner.Facts{OS: "debian", Version: "11", Memory: 256 << 20, Addresses: []netip.Addr{netip.MustParseAddr("10.0.0.7")}}
	h := healthyHost()
	h.Put("/proc/1/comm", "init\n")
	h.Say("C\nPOSIX\n", "locale", "-a")
	setFreeSpace(h, 1_000_000)
	steps, err := inventory(facts).Apply(t, "db1", Name, h, false)
	if !runner.IsRefused(err) {
		t.Fatalf("%v\n%s", err, steps)
	}
	for _, want := range []string{
		"db1 runs debian 11", "process 1 is init", "db1 is at 10.0.0.1, but the host's addresses are 10.0.0.7", "C.UTF-8",
		"256 MiB of memory", "/ on db1 has 0 MiB free",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("it does not say %q: %v", want, err)
		}
	}
}

func TestForeignProcessOnAPort(t *testing.T) {
	// 0x094B is 2379; the socket has the inode 4711.
	table := "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n" +
		"   0: 0100000A:094B 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1\n" +
		"   1: 0100000A:0016 0100000A:D2F0 01 00000000:00000000 00:00000000 00000000     0        0 4712 1\n"
	h := healthyHost()
	h.Put("/proc/net/tcp", table)
	h.Put("/proc/812/comm", "nginx\n")
	h.PutLink("/proc/812/fd/7", "socket:[4711]")
	_, err := inventory(trixieFacts()).Apply(t, "db1", Name, h, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "port 2379 (etcd for its clients) is taken by nginx (pid 812)") {
		t.Errorf("%v", err)
	}
	h.SetUnit(modules.Unit{Name: "etcd.service", LoadState: "loaded", ActiveState: "active"})
	if _, err := inventory(trixieFacts()).Apply(t, "db1", Name, h, false); err != nil {
		t.Errorf("our own etcd has the port: %v", err)
	}
}

func TestForeignProcessOnABalancersPort(t *testing.T) {
	h := healthyHost() // 0x1388 is 5000
	h.Put("/proc/net/tcp", "   0: 0100007F:1388 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1\n")
	c := inventory(trixieFacts())
	c.Hosts[0].Groups = []string{"balancers"}
	_, err := c.Apply(t, "db1", Name, h, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "port 5000 (HAProxy for writes) is taken by another process") {
		t.Errorf("%v", err)
	}
}

// site.yml must still run on an installed host, since it may be what repairs it. On a full disk, however, nothing can
// be repaired.
func TestAFullDiskIsReportedOnARunningHost(t *testing.T) {
	const little, none = 1 << 30, 100 << 20
	with := func(free int64, installed ...string) *fake.Host {
		h := healthyHost()
		setFreeSpace(h, free)
		for _, name := range installed {
			h.Install(fake.Package{Name: name, Version: "3.5"})
		}
		return h
	}
	if _, err := inventory(trixieFacts()).Apply(t, "db1", Name, with(little), false); !runner.IsRefused(err) {
		t.Errorf("a new host with little room: %v", err)
	}
	steps, err := inventory(trixieFacts()).Apply(t, "db1", Name, with(little, "etcd-server"), false)
	if err != nil || !strings.Contains(steps.String(), "skipped: enough disk space (/ on db1 has 1024 MiB free") {
		t.Errorf("a running host with little room: %v\n%s", err, steps)
	}
	if said := strings.Join(steps.Warnings(), "\n"); !strings.Contains(said, "free some space before the disk is full") {
		t.Errorf("it warns of %q", said)
	}
	_, err = inventory(trixieFacts()).Apply(t, "db1", Name, with(none, "etcd-server"), true)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "/ on db1 has 100 MiB free, so it is full") ||
		!strings.Contains(err.Error(), "remove nothing in a data directory") {
		t.Errorf("a running host with a full disk: %v", err)
	}
	c := inventory(trixieFacts())
	c.Hosts[0].Sections[Name] = "min_disk_mb: 50"
	if _, err := c.Apply(t, "db1", Name, with(none, "etcd-server"), false); err != nil {
		t.Errorf("a small disk by the inventory's word: %v", err)
	}
	c = inventory(trixieFacts())
	c.Hosts[0].Groups = []string{"etcd", "balancers"}
	if _, err := c.Apply(t, "db1", Name, with(little, "etcd-server"), false); !runner.IsRefused(err) {
		t.Errorf("a running host that becomes a balancer: %v", err)
	}
}

// Slots and WAL are not what fills the disk of a backup host.
func TestAFullBackupHost(t *testing.T) {
	h := healthyHost()
	setFreeSpace(h, 100<<20)
	h.Install(fake.Package{Name: "etcd-server", Version: "3.5"})
	c := inventory(trixieFacts())
	c.Hosts[0].Groups = []string{"backup", "etcd"}
	_, err := c.Apply(t, "db1", Name, h, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "backup-expire.yml --check") ||
		strings.Contains(err.Error(), "pg_wal") {
		t.Errorf("%v", err)
	}
}

// The message names the disk and the directory on it.
func TestAFullDataDiskIsNamed(t *testing.T) {
	h := healthyHost()
	h.PutDir("/data", modules.Attributes{})
	h.Install(fake.Package{Name: "etcd-server", Version: "3.5"})
	h.Answer(func(c modules.Command) (string, error) {
		return "size used avail target\n" + strings.Repeat("9000000000 4000000000 5000000000 /\n", 2) +
			"9000000000 9000000000 0 /data\n", nil
	}, "df")
	c := inventory(trixieFacts())
	c.Hosts[0].Sections["etcd"] = "data_dir: /data/etcd/main"
	_, err := c.Apply(t, "db1", Name, h, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "/data (which holds /data/etcd/main) on db1 has 0 MiB free") || strings.Contains(err.Error(), "/ on db1") {
		t.Errorf("%v", err)
	}
}

// The status reports the disks that site.yml would refuse, and those that would trigger an alert.
func TestStatusOfTheDisks(t *testing.T) {
	const makeRoom = ": It holds 90 GB of other files, mostly in /dump: free some space"
	for free, want := range map[int64]string{
		0:             "/ on db1 has 0 MiB free, so it is full" + makeRoom,
		255 << 20:     "/ on db1 has 255 MiB free, so it is full" + makeRoom,
		7_000_000_000: "/ on db1 is 93 % full" + makeRoom,
		8_000_000_000: "",
		roomy:         "",
	} {
		h := healthyHost()
		setFreeSpace(h, free)
		h.Say("90000000000\t/dump\x00", "du")
		c := inventory(trixieFacts())
		s, err := c.Action(t, "db1", Name, "status").Show(t.Context(), c.Observer(t, "db1", Name, h))
		if err != nil || len(roletest.Faults(s)) > 0 || (len(roletest.Causes(s)) > 0) != (want != "") ||
			!strings.HasPrefix(strings.Join(roletest.Causes(s), ""), want) {
			t.Errorf("%d bytes free: %+v, %v", free, s, err)
		}
		if strings.Contains(fmt.Sprint(s.Notes), "% full") != (free == 8_000_000_000) {
			t.Errorf("%d bytes free: notes %v", free, s.Notes)
		}
	}
}

func TestAClockThatIsNotSynchronisedIsWarnedOf(t *testing.T) {
	for answer, want := range map[string]int{"yes\n": 0, "no\n": 1} {
		for container, want := range map[bool]int{false: want, true: 0} {
			h, facts := healthyHost(), trixieFacts()
			h.Say(answer, "timedatectl")
			facts.Container = container
			steps, err := inventory(facts).Apply(t, "db1", Name, h, false)
			if err != nil || len(steps.Warnings()) != want {
				t.Errorf("%q, container %v: %v, %q", answer, container, err, steps.Warnings())
			}
		}
	}
}

func TestTheDiskOfTheDataCounts(t *testing.T) {
	h, asked := healthyHost(), ""
	h.PutDir("/data", modules.Attributes{})
	h.Answer(func(c modules.Command) (string, error) {
		asked = strings.Join(c.Argv, " ")
		return df(c, roomy, "/"), nil
	}, "df")
	c := inventory(trixieFacts())
	c.Hosts[0].Sections["etcd"] = "data_dir: /data/etcd/main"
	if _, err := c.Apply(t, "db1", Name, h, false); err != nil || !strings.HasSuffix(asked, " /data") {
		t.Errorf("%v, asked for %q", err, asked)
	}
}

// A disk may be mounted at the data itself, and its WAL may lie on another.
func TestTheDisksOfPostgresCount(t *testing.T) {
	const data = "/var/lib/postgresql/17/main"
	for place, want := range map[string]string{data: data, data + "/pg_wal": data + "/pg_wal"} {
		h := healthyHost()
		h.PutDir(data+"/pg_wal", modules.Attributes{})
		h.Install(fake.Package{Name: "patroni", Version: "4.0"})
		h.Install(fake.Package{Name: "postgresql-17", Version: "17.11"})
		h.Answer(func(c modules.Command) (string, error) {
			text := "size avail target\n"
			for _, dir := range c.Argv[3:] {
				if strings.HasPrefix(dir, place) {
					text += "9000000000 9000000000 0 " + place + "\n"
				} else {
					text += "9000000000 4000000000 5000000000 /\n"
				}
			}
			return text, nil
		}, "df")
		c := inventory(trixieFacts())
		c.Registry = append(c.Registry, runner.Entry{Name: cluster.Name, New: cluster.New},
			runner.Entry{Name: postgres.Name, New: postgres.New, Reads: []string{cluster.Name}},
			runner.Entry{Name: pki.Name, New: pki.New},
			runner.Entry{Name: patroni.Name, New: patroni.New, Reads: []string{cluster.Name, pki.Name, postgres.Name}})
		c.Hosts[0].Groups = []string{"postgres"}
		if _, err := c.Apply(t, "db1", Name, h, false); !runner.IsRefused(err) || !strings.Contains(err.Error(), want+" on db1 has 0 MiB free, so it is full") {
			t.Errorf("%s is full: %v", place, err)
		}
	}
}

func TestUpgradable(t *testing.T) {
	upgradable := func(h *fake.Host) error {
		c := inventory(trixieFacts())
		target, _ := c.Target(t, "db1", Name, h, true)
		return c.Action(t, "db1", Name, "ready").Do(t.Context(), target)
	}
	if err := upgradable(healthyHost()); err != nil {
		t.Errorf("a good host: %v", err)
	}
	broken := healthyHost()
	broken.Put("/var/lib/dpkg/status", "Package: etcd-server\nStatus: install ok half-configured\nArchitecture: amd64\nVersion: 3.5\n\n")
	if err := upgradable(broken); err != nil {
		t.Errorf("what an interrupted upgrade left must not keep the next from going on: %v", err)
	}
}
