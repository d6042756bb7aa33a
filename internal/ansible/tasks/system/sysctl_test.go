package system

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/fake"
)

func TestSysctl(t *testing.T) {
	const before = "# a = b\n\nvm.a = 1\nvm.b = 2 3\n"
	for _, c := range []struct{ args, file, programs string }{
		{"name: vm.b, value: 2 3", before, ""},
		{"name: vm.a, value: true, reload: false", before, ""},
		{"name: vm.a, value: 1", before, "sysctl -p /etc/real.conf;"},
		{"name: vm.a, value: 1, sysctl_set: true, reload: false", before, "sysctl -w vm.a=1;"},
		{"name: vm.a, value: 5, ignoreerrors: true", "# a = b\n\nvm.a=5\nvm.b=2 3\n", "sysctl -e -p /etc/real.conf;"},
		{"name: vm.c, value: no, reload: false", "# a = b\n\nvm.a=1\nvm.b=2 3\nvm.c=0\n", ""},
		{"name: vm.a, state: absent, reload: false", "# a = b\n\nvm.b=2 3\n", ""},
		{"name: vm.c, state: absent", before, ""},
	} {
		h := fake.New()
		h.Put("/etc/real.conf", before)
		h.PutLink("/etc/sysctl.conf", "real.conf")
		h.Put("/proc/sys/vm/a", "0\n")
		h.Put("/proc/sys/vm/b", "2\t3\n")
		h.Say("", "sysctl")
		checkAndRun(t, h, "sysctl: {"+c.args+"}", c.file != before || c.programs != "")
		programs := ""
		for _, line := range lists.Lines(h.Log()) {
			if program, ok := strings.CutPrefix(line, "exec "); ok {
				programs += program + ";"
			}
		}
		if got := h.Content("/etc/real.conf"); got != c.file || programs != c.programs {
			t.Errorf("%s ran %q and left\n%s", c.args, programs, got)
		}
	}
}

func TestSysctlKeepsTheFirstOfRepeatedKeys(t *testing.T) {
	if after, _ := (&sysctl{Name: "c", Value: "3"}).editConfig("a = 1\na = 2\n"); after != "a=1\nc=3\n" {
		t.Error(after)
	}
}
