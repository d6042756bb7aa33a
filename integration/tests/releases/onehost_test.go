//go:build integration

package releases

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestOneHostScript runs the script of the weekly job pgdg on a host of the lab, with Debian's packages.
func TestOneHostScript(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "one-host", Hosts: []string{"runner"}})
	h := c.Hosts[0]
	dir, program := filepath.Split(harness.Binary(t))
	harness.Must(t, h.Copy(t.Context(), dir, "/opt", program))
	harness.Must(t, h.Copy(t.Context(), harness.RepoPath(t, "integration"), "/opt", "onehost.sh"))
	out, err := h.Exec(t.Context(), "/opt/onehost.sh", "/opt/"+program, "distribution", c.Postgres())
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if !strings.Contains(out, "single: healthy") {
		t.Errorf("the script has not ended with a healthy cluster:\n%s", out)
	}
}
