package ssh

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/run/openssh"
	"github.com/pgrun/pgrun/inventory"
)

// emptyMachine returns a machine without any files of OpenSSH.
func emptyMachine(t *testing.T) openssh.Machine {
	return openssh.Machine{User: "operator", Home: t.TempDir(), SystemConfig: "/nonexistent/ssh_config", SystemKnownHosts: "/nonexistent/known_hosts"}
}

func TestALocalHostNeedsNoConnection(t *testing.T) {
	if err := newDialer(Options{}, emptyMachine(t), defaultLimits()).Validate(inventory.Connection{Local: true,
		CommonArgs: []string{"-b"}}, "db1"); err != nil {
		t.Error(err)
	}
}

func TestErrorsNameTheVariable(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "key")
	for want, c := range map[string]struct {
		connection inventory.Connection
		options    Options
	}{
		"ansible_ssh_args":             {inventory.Connection{Args: []string{"-b"}, CommonArgs: []string{"-J", "a"}}, Options{}},
		"ansible_ssh_common_args":      {inventory.Connection{Args: []string{"-C"}, CommonArgs: []string{"-i", missing}}, Options{}},
		"ansible_ssh_extra_args":       {inventory.Connection{ExtraArgs: []string{"-A"}}, Options{}},
		"ansible_ssh_private_key_file": {inventory.Connection{PrivateKeyFile: missing}, Options{PrivateKey: "/flag"}},
		"--private-key":                {inventory.Connection{}, Options{PrivateKey: missing}},
	} {
		c.connection.Address = "10.0.0.1"
		err := newDialer(c.options, emptyMachine(t), defaultLimits()).Validate(c.connection, "db1")
		var variable *openssh.VariableError
		if !errors.As(err, &variable) || variable.Variable != want || strings.Contains(err.Error(), "db1") {
			t.Errorf("%s: %v", want, err)
		}
	}
}
