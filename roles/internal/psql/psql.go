// Package psql writes the psql commands that advice asks the operator to run on a member.
package psql

import (
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Command returns "`COMMAND` on HOST" for statements without characters that a shell expands in double quotes.
func Command(server runner.Peer, statements ...string) advice.Text {
	return advice.Text{}.CommandOn(server.Name,
		fmt.Sprintf(`sudo -u postgres psql -p %d -c "%s"`, Port(server), strings.Join(statements, `" -c "`)))
}

// Run returns "run `COMMAND` on HOST". See Command.
func Run(server runner.Peer, statements ...string) advice.Text {
	return advice.Say("run ").Add(Command(server, statements...))
}

// Port returns the port of a member's server.
func Port(server runner.Peer) int {
	for _, c := range server.Claims {
		if c.Role == postgres.Name && len(c.Ports) > 0 {
			return c.Ports[0].Number
		}
	}
	return 0
}

// Sessions selects a role's sessions that keep connections from others.
type Sessions struct {
	Server   runner.Peer
	Role     string
	Database string // "" for all
	// InTransaction selects the sessions whose transaction has lasted some seconds, instead of those that have been idle.
	InTransaction bool
	AsWALSender   bool // see Login
}

// safeName matches the names that neither SQL nor a shell would interpret. Any client may choose a name.
var safeName = regexp.MustCompile(`^[A-Za-z0-9_.@-]*$`)

// AdviseEnd returns the advice that ends the sessions, and says what that costs.
func (s Sessions) AdviseEnd() advice.Text {
	if !safeName.MatchString(s.Role + s.Database) {
		list := Command(s.Server, "SELECT pid, usename, datname, state FROM pg_catalog.pg_stat_activity")
		return advice.Say("find them with ").Add(list).Say("; end them with pg_terminate_backend")
	}
	which, condition := "idle for 5 s", "state LIKE 'idle%' AND state_change"
	if s.InTransaction {
		which, condition = "in a transaction for 5 s", "xact_start"
	}
	condition = fmt.Sprintf("usename = '%s' AND %s < now() - interval '5 s'", s.Role, condition)
	if s.Database != "" {
		condition = fmt.Sprintf("datname = '%s' AND %s", s.Database, condition)
	}
	const statement = "SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity WHERE "
	return advice.Say("to end its sessions that have been " + which + ", which rolls their open transactions back, ").
		Add(Login{Server: s.Server, AsWALSender: s.AsWALSender}.Run(statement + condition))
}
