package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/pgclient"
)

// login holds the PostgreSQL connection parameters.
type login struct {
	Database string      `param:"login_db|db"`
	User     string      `param:"login_user|login"`
	Password string      `param:"login_password"`
	Host     string      `param:"login_host|host"`
	Port     int         `param:"login_port|port"`
	Socket   string      `param:"login_unix_socket|unix_socket"`
	SSLMode  string      `param:"ssl_mode" choices:"disable,allow,prefer,require,verify-ca,verify-full"`
	CA       module.Path `param:"ca_cert|ssl_rootcert"`
}

// withDefaults fills in the values that libpq would take from the environment and ~/.pgpass.
func (l *login) withDefaults(ctx context.Context, c *module.Call) *pgclient.Login {
	env := taskEnvironment(c)
	if l.Socket != "" && (l.Host == "" || l.Host == "localhost") {
		l.Host = l.Socket
	}
	l.CA = cmp.Or(l.CA, module.Path(env["HOME"]+"/.postgresql/root.crt"))
	whole := &pgclient.Login{
		Host: cmp.Or(l.Host, env["PGHOST"], "/var/run/postgresql"), Port: l.Port, SSLMode: l.SSLMode,
		Database: cmp.Or(l.Database, env["PGDATABASE"], l.User), User: l.User,
		Password: cmp.Or(l.Password, env["PGPASSWORD"]),
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			return dialAsUser(ctx, c, network, address)
		},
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

// withSession calls work with a connection. It adds advice to known errors, such as which parameter to set.
func (l *login) withSession(ctx context.Context, c *module.Call, work func(*pgclient.Conn) error) error {
	err := l.withDefaults(ctx, c).Session(ctx, work)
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
