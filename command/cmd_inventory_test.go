package command

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/command/internal/scaffold"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles"
)

// The manual shows the ports of the reference cluster as the roles claim them.
func TestManualShowsThePorts(t *testing.T) {
	problems := &config.Problems{}
	example, err := os.ReadFile("../playbooks/examples/reference.yml")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "inventory.yml")
	if err := errors.Join(os.WriteFile(path, example, 0o600),
		scaffold.MakeAuthority(io.Discard, filepath.Dir(path))); err != nil {
		t.Fatal(err)
	}
	inv := inventory.LoadBeside(".", []string{path}, nil, problems)
	if err := problems.Err(); err != nil {
		t.Fatal(err)
	}
	var table bytes.Buffer
	if err := (&program{registry: roles.Registry()}).showPorts(&table, inv); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	indented := "    " + strings.ReplaceAll(strings.TrimSpace(table.String()), "\n", "\n    ") + "\n"
	if !strings.Contains(string(page), indented) {
		t.Errorf("docs/security.md does not have this table:\n%s", indented)
	}
}
