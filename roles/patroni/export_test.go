package patroni

import (
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Render is for the golden files.
func (r *Role) Render(o *runner.Observer, m postgres.Machine) ([]byte, error) { return r.render(o, m) }

// Server returns how this host's PostgreSQL is asked.
func Server(o *runner.Observer) postgres.Server { return member.Server(o.View) }

// HasRoom is what Patroni runs before a member leads.
func HasRoom(data string) string { return hasRoom(data) }
