package pgmonitor_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestOlderKernel(t *testing.T) {
	script, err := os.ReadFile("kernel.sh")
	if err != nil {
		t.Fatal(err)
	}
	// The host runs 6.1.0-10, and find lists the kernels that have not changed since the boot.
	const host = `uname() { echo 6.1.0-10; }; cut() { echo 60; }; find() { for v in $0; do echo vmlinuz-$v; done; }` + "\n"
	for _, c := range []struct{ name, kernels, want string }{
		{"the newest runs", "6.1.0-9 6.1.0-10", "} 0\n"},
		{"an older one runs", "6.1.0-10 6.1.0-11", `newest="6.1.0-11"} 1` + "\n"},
		{"the one that runs was installed again", "6.1.0-9", "} 0\n"},
		{"the hypervisor has the kernel", "", "} 0\n"},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", host+strings.ReplaceAll(string(script), "{{ .TextFiles }}", ".")+"cat pgrun_kernel.prom", c.kernels)
		cmd.Dir = t.TempDir()
		if out, err := cmd.CombinedOutput(); err != nil || !strings.HasSuffix(string(out), c.want) {
			t.Errorf("%s: %v\n%swant the end %q", c.name, err, out, c.want)
		}
	}
}
