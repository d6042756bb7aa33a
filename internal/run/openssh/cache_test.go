package openssh

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/inventory"
)

// A run of thousands of hosts reads the user's configuration once.
func TestConfigurationIsReadOnce(t *testing.T) {
	home := t.TempDir()
	path := filepath.Join(home, ".ssh", "config")
	if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("# mine\nHost db*\n  Port 2022\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := Resolver{Machine: Machine{User: "me", Home: home, SystemConfig: filepath.Join(home, "none")}, Cache: new(Cache)}
	for _, host := range []string{"db1", "db2"} {
		target, err := r.Resolve(inventory.Connection{}, host)
		if err != nil || target.Port != 2022 {
			t.Errorf("%s: %+v, %v", host, target, err)
		}
		_ = os.Remove(path)
	}
}
