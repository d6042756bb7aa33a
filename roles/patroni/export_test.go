package patroni

import (
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Render is for the golden files.
func (r *Role) Render(o *runner.Observer, m postgres.Machine) ([]byte, error) {
	return (&run{Role: r}).renderConfig(o, m, 48<<10)
}

// Server returns the handle for querying this host's PostgreSQL.
func Server(o *runner.Observer) postgres.Server { return member.Server(o.View) }

// HasRoom returns the command that Patroni runs before promoting a member.
func HasRoom(data string) string { return freeSpaceCommand(data) }
