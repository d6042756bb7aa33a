package modules

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/modules/quote"
)

// Script is SQL for psql, run as a system user over the local socket. Values
// are psql variables (`:'name'` in the text), so they never become part of the SQL.
//
// The owner of a database may be hostile: they can create functions and operators in it and change the settings of new
// sessions. Each session therefore overrides those settings, and Text must qualify every function, operator and type
// with pg_catalog. A local session of postgres fires no event trigger if Major is 17 or later.
type Script struct {
	Bin      string // path of psql; "" is psql on the PATH
	Socket   string // socket directory; "" is /var/run/postgresql
	Port     int    // 0 is 5432
	Major    int    // version of the server; 0 if it is not known
	Database string // "" is postgres
	User     string // system user and database role; "" is postgres
	Account  string // system user, if it is not User
	Remote   string // libpq parameters for a remote server and role; replaces Socket, Port and User
	Text     string
	Values   map[string]string // may be secret: they are passed on stdin
}

// Command returns the psql command that runs the script. Reader.Query accepts only psql scripts built this way, and
// runs them in a read-only session. The first failing statement ends the script (exit code 3). The output has one line
// per row, with | between columns.
func (s Script) Command() Command {
	user := cmp.Or(s.User, "postgres")
	argv := []string{cmp.Or(s.Bin, "psql"), "-X", "-q", "-A", "-t", "-w", "-v", "ON_ERROR_STOP=1"}
	database := formatConninfo(cmp.Or(s.Database, "postgres"))
	options := pgoptions.ForSession(s.Major)
	if user == "postgres" {
		options = pgoptions.ForSuperuser(s.Major)
	}
	env := []string{"PGCLIENTENCODING=UTF8", "PGOPTIONS=" + options}
	if s.Remote != "" {
		// A connection pooler rejects settings that it cannot track per client, so the script runs without them. That is safe
		// in the postgres database, where no other user creates objects.
		env = env[:1]
		argv = append(argv, "-d", s.Remote+" "+database)
		// Require SCRAM, or a program that impersonates the server could ask for the password in clear text. libpq supports
		// this variable since version 16.
		env = append(env, "PGREQUIREAUTH=scram-sha-256")
	} else {
		argv = append(argv, "-h", cmp.Or(s.Socket, "/var/run/postgresql"), "-p", strconv.Itoa(cmp.Or(s.Port, 5432)), "-U", user, "-d", database)
	}
	return Command{
		Argv:   append(argv, "-f", "-"),
		Env:    env,
		Stdin:  []byte(s.renderVariables() + s.Text + "\n"),
		User:   cmp.Or(s.Account, user),
		script: s.Remote == "", // a remote session cannot be made read-only
	}
}

// IsScript reports whether Script.Command built the command. If so, a Reader must run c.ReadOnlySession() instead of c.
func (c Command) IsScript() bool { return c.script }

// ReadOnlySession returns a script's command with a session that is read-only from
// its first statement.
func (c Command) ReadOnlySession() Command {
	c.Env = slices.Clone(c.Env)
	for i, v := range c.Env {
		if strings.HasPrefix(v, "PGOPTIONS=") {
			c.Env[i] = pgoptions.MakeReadOnly(v)
		}
	}
	return c
}

// formatConninfo returns a connection string for a database. A bare name is unsafe: psql would parse it as a connection
// string if it contains = or looks like a URL.
func formatConninfo(database string) string {
	return "dbname=" + quote.Conninfo(database)
}

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

func (s Script) renderVariables() string {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(s.Values)) {
		switch {
		case !variableName.MatchString(key):
			text.WriteString("\\a_variable_name_is_not_valid\n") // psql exits on an unknown command
		case strings.Contains(s.Values[key], "\x00"):
			fmt.Fprintf(&text, "\\the_value_of_%s_has_a_null_byte\n", key)
		default:
			fmt.Fprintf(&text, "\\set %s %s\n", key, quoteVariable(s.Values[key]))
		}
	}
	return text.String()
}

// quoteVariable quotes a value for a psql meta-command. psql supports C escapes inside single quotes, and a literal
// newline would end the command.
func quoteVariable(value string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`, "\n", `\n`, "\r", `\r`).Replace(value) + "'"
}
