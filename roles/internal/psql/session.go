package psql

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
	"github.com/pgrun/pgrun/runner"
)

// Login is how an advised psql connects.
type Login struct {
	Server   runner.Peer
	Database string // "" is postgres
	// AsWALSender takes one of max_wal_senders, for a server that has no other connection left.
	AsWALSender bool
}

// Run returns "run `COMMAND` on HOST". A shell expands nothing in the statements.
func (l Login) Run(statements ...string) advice.Text {
	command := fmt.Sprintf("sudo -u postgres psql -p %d", Port(l.Server))
	name := cmp.Or(l.Database, "postgres")
	switch encoded := escapeBytes(name, "%"); {
	case l.AsWALSender:
		command += " -d " + quote.Shell("postgresql:///"+encoded+"?replication=database")
	case encoded != name: // psql would read some names as connection strings
		command += " -d postgresql:///" + encoded
	case name != "postgres":
		command += " -d " + name
	}
	for _, statement := range statements {
		if strings.ContainsAny(statement, "\"$`\\!") {
			command += " -c " + quote.Shell(statement)
		} else {
			command += ` -c "` + statement + `"`
		}
	}
	return advice.RunOn(l.Server.Name, command)
}

// RunIn is Login.Run for an ordinary connection to a database.
func RunIn(server runner.Peer, database string, statements ...string) advice.Text {
	return Login{Server: server, Database: database}.Run(statements...)
}

// Literal returns users' text as an SQL literal that is safe to print and to paste.
func Literal(text string) string {
	if escaped := escapeBytes(text, `\x`); escaped != text {
		return "E'" + escaped + "'"
	}
	return "'" + text + "'"
}

// escapeBytes writes each unusual byte as the prefix and two hexadecimal digits.
func escapeBytes(text, prefix string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"
	var escaped []byte
	for _, c := range []byte(pgtext.Unescape(text)) {
		if strings.IndexByte(plain, c) >= 0 {
			escaped = append(escaped, c)
		} else {
			escaped = fmt.Appendf(escaped, "%s%02X", prefix, c)
		}
	}
	return string(escaped)
}

// Session identifies a session and its transaction. A PID does not: a pooler hands the session to the next client.
type Session struct {
	Login
	PID int
	// BackendStart and XactStart are those of pg_stat_activity. XactStart is zero outside a transaction.
	BackendStart, XactStart time.Time
}

// AdviseEnd returns "run `COMMAND` on HOST", which ends the session unless it has gone on to another transaction.
func (s Session) AdviseEnd() advice.Text {
	const statement = "SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity WHERE "
	return s.Run(statement + s.formatCondition())
}

// AdviseCancel is like AdviseEnd, but only cancels the statement.
func (s Session) AdviseCancel() advice.Text {
	const statement = "SELECT pg_catalog.pg_cancel_backend(pid) FROM pg_catalog.pg_stat_activity WHERE "
	return s.Run(statement + s.formatCondition())
}

func (s Session) formatCondition() string {
	if s.XactStart.IsZero() {
		return fmt.Sprintf("pid = %d AND backend_start = '%s' AND xact_start IS NULL", s.PID,
			s.BackendStart.UTC().Format(time.RFC3339Nano))
	}
	return fmt.Sprintf("pid = %d AND xact_start = '%s'", s.PID, s.XactStart.UTC().Format(time.RFC3339Nano))
}
