package psql

import (
	"slices"
	"strings"
	"testing"
)

func TestCommandQuotesTheDatabaseAndOverridesOptions(t *testing.T) {
	t.Setenv("PGOPTIONS", "-c role=owner")
	s := Server{Program: "/bin/psql", Socket: t.TempDir(), Port: "5433"}
	c := s.Command(t.Context(), "a' port='1", []string{"lock_timeout=2s"}, "-c", "SELECT")
	want := []string{"/bin/psql", "-XAtw", "-d", `dbname='a\' port=\'1'`, "-h", s.Socket, "-p", "5433", "-c", "SELECT"}
	if !slices.Equal(c.Args, want) {
		t.Errorf("the arguments are %q", c.Args)
	}
	env := strings.Join(c.Environ(), "\n")
	if strings.Contains(env, "role=owner") || !strings.Contains(env, "-c lock_timeout=2s") {
		t.Errorf("the options are %q", c.Env[len(c.Env)-1])
	}
}
