// Package psql builds the psql commands of the helper commands. Roles use modules.Script instead.
package psql

import (
	"context"
	"os"
	"os/exec"

	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/modules/quote"
)

// Argv returns a psql that prints bare rows. It reads no psqlrc, and never prompts for a password.
func Argv(program, conninfo string, args ...string) []string {
	return append([]string{program, "-XAtw", "-d", conninfo}, args...)
}

// Server is a PostgreSQL on this host. An empty Socket or Port is libpq's default.
type Server struct{ Program, Socket, Port string }

// Argv returns the psql for a database. Its name is quoted, so that it cannot pass for a connection string.
func (s Server) Argv(database string, args ...string) []string {
	return Argv(s.Program, "dbname="+quote.Conninfo(database), append([]string{"-h", s.Socket, "-p", s.Port}, args...)...)
}

// Command returns the psql for a database, with the settings and those that protect a superuser's session.
func (s Server) Command(ctx context.Context, database string, settings []string, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, s.Program, s.Argv(database, args...)[1:]...)
	major := inert.ServerMajor(os.ReadFile, s.Socket, s.Port)
	c.Env = append(os.Environ(), "PGOPTIONS="+pgoptions.ForSuperuser(major, settings...))
	return c
}
