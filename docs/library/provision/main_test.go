package main

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/docs/library/valkey"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/control"
)

func TestOutputAndExitCode(t *testing.T) {
	for _, c := range []struct {
		playbook, password, want string
		code                     int
	}{
		{"hello.yml", "example", "RECAP", 0},
		{"hello.yml", "wrong", "vault", 4},
		{"fail.yml", "example", "it is too early", 2},
		{"site.yml", "example", "valkey.password: is missing", 4},
	} {
		t.Setenv("VAULT_PASSWORD", c.password)
		if c.playbook != "site.yml" {
			c.playbook = "testdata/" + c.playbook
		}
		var out strings.Builder
		options := control.Options{Registry: append(roles.Registry(), valkey.Entry())}
		code := provision(options, c.playbook, "testdata/inventory.yml", &out)
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%+v: exit code %d:\n%s", c, code, &out)
		}
	}
}
