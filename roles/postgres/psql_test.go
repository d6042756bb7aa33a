package postgres

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// A changed port takes effect only after a restart, and pgrun must reach the server before that.
func TestQueryUsesCurrentPort(t *testing.T) {
	h := fake.New()
	var ports []string
	h.Answer(func(c modules.Command) (string, error) {
		ports = append(ports, c.Argv[slices.Index(c.Argv, "-p")+1])
		return "true", nil
	}, "/bin/psql")
	s := Server{Bin: "/bin", Data: "/data", Port: 5433, Major: 17}
	if s.Script(t.Context(), h, "app", "", nil).Major != 17 {
		t.Error("the script does not know of which version the server is")
	}
	ask := func() {
		var is bool
		if err := s.Query(t.Context(), h, "postgres", "SELECT true", nil, &is); err != nil {
			t.Fatal(err)
		}
		if _, err := h.Exec(t.Context(), s.Script(t.Context(), h, "postgres", "SELECT 1", nil).Command()); err != nil {
			t.Fatal(err)
		}
	}
	ask()
	h.Put("/data/postmaster.pid",
		"4711\n/data\n1700000000\n5432\n/var/run/postgresql\n10.0.0.11\n  5432001        12\nready   \n")
	ask()
	h.Put("/data/postmaster.pid", "4711\n")
	ask()
	if want := []string{"5433", "5433", "5432", "5432", "5433", "5433"}; !slices.Equal(ports, want) {
		t.Errorf("asked at %q, want %q", ports, want)
	}
}

// A server before 17 would refuse the setting, and has no triggers on login.
func TestAQueryFiresNoLoginTrigger(t *testing.T) {
	h := fake.New()
	h.Answer(func(c modules.Command) (string, error) { return strings.Join(c.Env, " "), nil }, "/bin/psql")
	for major, want := range map[int]bool{16: false, 17: true} {
		env, err := Server{Bin: "/bin", Data: "/data", Major: major}.Read(t.Context(), h, "app", "SELECT true", nil)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(env), "-c event_triggers=off") != want {
			t.Errorf("PostgreSQL %d gets %s", major, env)
		}
	}
}
