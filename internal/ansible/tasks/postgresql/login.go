package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
)

// Login holds the PostgreSQL connection parameters.
type Login struct {
	User     string      `param:"login_user|login"`
	Password string      `param:"login_password"`
	Host     string      `param:"login_host|host"`
	Port     *int        `param:"login_port|port"`
	Socket   string      `param:"login_unix_socket|unix_socket"`
	SSLMode  string      `param:"ssl_mode" choices:"disable,allow,prefer,require,verify-ca,verify-full"`
	CA       module.Path `param:"ca_cert|ssl_rootcert"`
	Role     string      `param:"session_role"`
	Trust    bool        `param:"trust_input"` // ignored: names and values are always quoted
}

// withDefaults fills in the values that libpq would take from the environment and ~/.pgpass.
func (l *Login) withDefaults(ctx context.Context, c *module.Call, database string) *pgclient.Login {
	env := c.Environment()
	port, _ := strconv.Atoi(cmp.Or(env["PGPORT"], "5432")) // 0 is refused at login
	l.User, l.SSLMode = cmp.Or(l.User, env["PGUSER"], "postgres"), cmp.Or(l.SSLMode, "prefer")
	if l.Socket != "" && (l.Host == "" || l.Host == "localhost") {
		l.Host = l.Socket
	}
	l.CA = cmp.Or(l.CA, module.Path(env["HOME"]+"/.postgresql/root.crt"))
	whole := &pgclient.Login{
		Host: cmp.Or(l.Host, env["PGHOST"], "/var/run/postgresql"), Port: *cmp.Or(l.Port, &port), SSLMode: l.SSLMode,
		Database: cmp.Or(database, env["PGDATABASE"], l.User), User: l.User,
		Password: cmp.Or(l.Password, env["PGPASSWORD"]),
		Options:  env["PGOPTIONS"], Dial: c.Dial,
	}
	whole.CA, _ = c.Host.ReadFile(ctx, string(l.CA), 0) // only some SSL modes need it
	if whole.Password != "" {
		c.Hide(whole.Password)
		return whole
	}
	text, _ := c.Host.ReadFile(ctx, cmp.Or(env["PGPASSFILE"], env["HOME"]+"/.pgpass"), 0) // most users have none
	whole.Password = whole.StoredPassword(string(text))
	return whole
}

// WithSession calls work with a connection. It adds advice to known errors, such as which parameter to set.
func (l *Login) WithSession(ctx context.Context, c *module.Call, database string,
	work func(*pgclient.Conn) error) error {
	err := l.withDefaults(ctx, c, database).Session(ctx, work)
	switch {
	case errors.Is(err, pgclient.ErrNoPassword):
		return fmt.Errorf("%w: set login_password", err)
	case errors.Is(err, pgclient.ErrNoCA):
		return fmt.Errorf("%w from %s: set ca_cert to the CA certificate", err, l.CA)
	case errors.Is(err, pgclient.ErrNoTLS):
		return fmt.Errorf("%w, but ssl_mode is %s", err, l.SSLMode)
	case errors.Is(err, pgclient.ErrCopy):
		return fmt.Errorf("%w: run psql with the command module", err)
	}
	return err
}
