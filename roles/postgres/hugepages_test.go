package postgres_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestHugePages(t *testing.T) {
	const file = "/etc/sysctl.d/60-pgrun-huge-pages.conf"
	for _, c := range []struct {
		name, section  string
		memory         int64
		container      bool
		running        bool
		says           string // the server's answer
		kernel         string // /proc/meminfo
		file, reserved bool
		pages          string // PostgreSQL 18 takes 2135, and 2227 with 2000 connections
	}{
		{name: "first deployment", memory: 16 << 30, file: true, reserved: true},
		{name: "beside a running server", memory: 16 << 30, running: true, file: true},
		{name: "a server that needs more", memory: 16 << 30, running: true, says: `{"pages": 2400, "size": 0}`, file: true, pages: "2400"},
		{name: "a server that needs less", memory: 16 << 30, running: true, says: `{"pages": 2130, "size": 2048}`, file: true},
		{name: "a server that needs too much", memory: 16 << 30, running: true, says: `{"pages": 4097, "size": 0}`},
		{name: "a server with pages of another size", memory: 16 << 30, running: true, says: `{"pages": 3000, "size": 1048576}`, file: true},
		{name: "a system without pages", memory: 16 << 30, running: true, says: `{"pages": -1, "size": 0}`, file: true},
		{name: "large pages", memory: 16 << 30, kernel: "Hugepagesize: 1048576 kB\n", file: true, reserved: true, pages: "5"},
		{name: "many connections", memory: 16 << 30, section: "parameters: {max_connections: 2000}", file: true, reserved: true, pages: "2244"},
		{name: "small host", memory: 4 << 30},
		{name: "container", memory: 16 << 30, container: true},
		{name: "switched off", memory: 16 << 30, section: "parameters: {huge_pages: false}"},
		{name: "sold as 8 GiB", memory: 7700 << 20, section: "parameters: {shared_buffers: 2GB}", file: true,
			reserved: true, pages: "1097"},
		{name: "written in blocks", memory: 16 << 30, section: "parameters: {shared_buffers: 524288}", file: true,
			reserved: true},
		{name: "sized by the operator", memory: 16 << 30, section: "parameters: {shared_buffers: 4GB}",
			kernel: "HugePages_Total: 2500\n"},
	} {
		pages := cmp.Or(c.pages, "2152")
		h, cluster := bareHost(), oneHostCluster(c.section)
		h.Say("1B-blocks\n100000000000\n", "df")
		h.Put("/proc/sys/vm/nr_hugepages", "0\n")
		h.Say("", "sysctl")
		cluster.Hosts[0].Facts = runner.Facts{OS: "debian", Codename: "trixie", Version: "13", CPUs: 2, Memory: c.memory, Container: c.container}
		if c.running {
			h.Put("/var/lib/postgresql/17/orders/postmaster.pid", "1\n")
		}
		if c.says != "" {
			h.Say(c.says, "/usr/lib/postgresql/17/bin/psql")
		}
		if c.kernel != "" {
			h.Put("/proc/meminfo", c.kernel)
		}
		if _, err := cluster.Apply(t, "db1", "postgres", h, false); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if text := readFile(t, h, file); strings.Contains(text, "vm.nr_hugepages = "+pages+"\n") != c.file {
			t.Errorf("%s: the file is %q", c.name, text)
		}
		if got := strings.Contains(h.Log(), "sysctl -q -w vm.nr_hugepages="+pages); got != c.reserved {
			t.Errorf("%s: reserved at once: %v\n%s", c.name, got, h.Log())
		}
	}
}

// The number that the server reported still applies while it is stopped or does not respond.
func TestHugePagesThatTheServerNeedsStay(t *testing.T) {
	const pid = "/var/lib/postgresql/17/orders/postmaster.pid"
	h, cluster := bareHost(), oneHostCluster("")
	h.Say("1B-blocks\n100000000000\n", "df")
	h.Say("", "sysctl")
	h.Put("/proc/sys/vm/nr_hugepages", "2152\n")
	cluster.Hosts[0].Facts = runner.Facts{OS: "debian", Codename: "trixie", Version: "13", CPUs: 2, Memory: 16 << 30}
	for _, c := range []struct {
		name   string
		change func()
		log    string // what has changed
	}{
		{"founded", func() {}, "write /etc/sysctl.d"},
		{"running", func() {
			h.Put(pid, "1\n")
			h.Say(`{"pages": 2400, "size": 0}`, "/usr/lib/postgresql/17/bin/psql")
		}, "write /etc/sysctl.d"},
		{"the second run", func() {}, ""},
		{"starting", func() { h.Fail(2, "the database system is starting up", "/usr/lib/postgresql/17/bin/psql") }, ""},
		{"stopped", func() { h.Delete(pid) }, "sysctl -q -w vm.nr_hugepages=2400"},
	} {
		c.change()
		h.ClearLog()
		if _, err := cluster.Apply(t, "db1", "postgres", h, false); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if log := h.Log(); !strings.Contains(log, c.log) || c.log == "" && log != "" {
			t.Errorf("%s: want %q\n%s", c.name, c.log, log)
		}
	}
}

// Pages that an earlier run reserved would be unavailable for everything else.
func TestHugePagesAreReleased(t *testing.T) {
	h, cluster := bareHost(), oneHostCluster("")
	h.Say("1B-blocks\n100000000000\n", "df")
	h.Put("/proc/sys/vm/nr_hugepages", "0\n")
	h.Say("", "sysctl")
	const measured = "parameters: {huge_pages: false}"
	for _, c := range []struct {
		section, live string
		back          bool
	}{{"", "0", false}, {measured, "2150", true}, {measured, "2152", false}, {"", "0", false}, {measured, "9000", false}} { // by os.sysctl
		h.Put("/proc/sys/vm/nr_hugepages", c.live+"\n")
		cluster.Hosts[0].Sections["postgres"] = c.section
		cluster.Hosts[0].Facts = runner.Facts{OS: "debian", Codename: "trixie", Version: "13", CPUs: 2, Memory: 16 << 30}
		h.ClearLog()
		if _, err := cluster.Apply(t, "db1", "postgres", h, false); err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(h.Log(), "sysctl -q -w vm.nr_hugepages=0"); got != c.back {
			t.Errorf("%+v: %t\n%s", c, got, h.Log())
		}
	}
}

func readFile(t *testing.T, h *fake.Host, path string) string {
	t.Helper()
	text, err := h.ReadFile(t.Context(), path, 0)
	if err != nil {
		return ""
	}
	return string(text)
}
