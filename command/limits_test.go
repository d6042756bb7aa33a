package command

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Each of these hosts was once compared with all before it, in every play.
func TestHostsOutsideTheGroupsCostLittle(t *testing.T) {
	var text strings.Builder
	text.WriteString("etcd: {hosts: {db1: {ansible_host: 10.9.0.1}}}\nweb:\n  hosts:\n")
	for i := range 50_000 {
		fmt.Fprintf(&text, "    web%d: {ansible_host: 10.0.%d.%d}\n", i, i/250, 1+i%250)
	}
	cmd := exec.CommandContext(t.Context(), "pgrun", "site.yml", "--syntax-check")
	cmd.Dir = t.TempDir()
	if err := os.WriteFile(filepath.Join(cmd.Dir, "inventory.yml"), []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%.2000s", err, out)
	}
	if !strings.Contains(string(out), " on 1 host") {
		t.Errorf("%.2000s", out)
	}
	if spent := cmd.ProcessState.UserTime(); spent > 10*time.Second {
		t.Errorf("took %s", spent)
	}
}
