//go:build integration || bench

package harness

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/client"
)

// Clients are psql, Debian's JDBC driver and pgx. They use only the output of pgrun connect and the password.
type Clients struct {
	client.Machine
	cluster *Cluster
}

// StartClients boots the client host. Call it once per lab. The clients use the password in secrets/app.
func (c *Cluster) StartClients(t *testing.T) *Clients {
	t.Helper()
	h, err := c.AddClients(t.Context())
	Must(t, err)
	password, err := c.Secret("app")
	Must(t, err)
	return &Clients{Machine: client.Machine{Container: h.Container(), Password: password}, cluster: c}
}

// Connection holds the connection strings from one pgrun connect, and the machine that uses them.
type Connection struct {
	Machine client.Machine
	Printed client.Printed
	caFile  string // for pgx, which runs on this machine
}

// Connect runs pgrun connect with the flags, and saves the CA certificates at the path that it prints.
func (a *Clients) Connect(t *testing.T, flags ...string) Connection {
	t.Helper()
	output := Run(t, append([]string{"connect", "-i", a.cluster.Inventory()}, flags...)...).Want(t, 0).Stdout
	printed, err := client.ParsePrinted(output)
	Must(t, err)
	path, err := printed.CAFile()
	Must(t, err)
	conn := Connection{Machine: a.Machine, Printed: printed}
	if path == "" {
		return conn
	}
	files := []string{path}
	if !filepath.IsAbs(path) { // a bundle of both regions' CA certificates
		files, err = filepath.Glob(filepath.Join(a.cluster.Dir, "*", "ca.crt"))
		Must(t, err)
		top, err := filepath.Glob(filepath.Join(a.cluster.Dir, "ca.crt"))
		Must(t, err)
		files = append(files, top...)
	}
	bundle := ""
	for _, file := range files {
		bundle += string(ReadFile(t, file))
	}
	Must(t, a.WriteFile(t.Context(), path, bundle))
	conn.caFile = filepath.Join(a.cluster.Dir, "clients.crt")
	WriteFile(t, conn.caFile, bundle)
	return conn
}

// withReversedHosts returns a copy that lists the hosts in the opposite order.
func (c Connection) withReversedHosts() Connection {
	c.Printed = c.Printed.Reversed()
	return c
}

// Endpoint returns the printed URI as an endpoint for pgx.
func (c Connection) Endpoint() client.Endpoint {
	return client.Endpoint{URI: c.Printed.URIWithCA(c.caFile), Password: c.Machine.Password, Patience: 2 * MaxHold}
}

func (c Connection) queryByPgx(ctx context.Context, statement string) (answer string, err error) {
	err = c.Endpoint().Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, statement).Scan(&answer)
	})
	return answer, err
}

// WantAnswerFromAll checks that the statement returns want for each client, on the first connection attempt, with the
// hosts in either order.
func (c Connection) WantAnswerFromAll(t *testing.T, statement, want string) {
	t.Helper()
	orders := []Connection{c}
	if c.withReversedHosts() != c {
		orders = append(orders, c.withReversedHosts())
	}
	for _, c := range orders {
		check := func(name, got string, err error) {
			t.Helper()
			if err != nil {
				t.Errorf("%s with %s: %v", name, c.Printed.URI, err)
			} else if got != want {
				t.Errorf("%s with %s: %s returned %q, want %q", name, c.Printed.URI, statement, got, want)
			}
		}
		got, err := c.Machine.Psql(t.Context(), c.Printed, statement)
		check("psql", got, err)
		if direct := c.Printed.DirectPsql; direct != "" && direct != c.Printed.Psql {
			got, err = c.Machine.Psql(t.Context(), client.Printed{Psql: direct}, statement)
			check("psql at the direct address", got, err)
		}
		got, err = c.Machine.JDBC(t.Context(), c.Printed, statement)
		check("JDBC", got, err)
		got, err = c.queryByPgx(t.Context(), statement)
		check("pgx", got, err)
	}
}

// WantWriteFromAll checks that each client reaches the primary. It requests a transaction ID, which fails on a replica
// and leaves no table behind.
func (c Connection) WantWriteFromAll(t *testing.T) {
	t.Helper()
	c.WantAnswerFromAll(t, "SELECT (pg_current_xact_id() IS NOT NULL)::text", "true")
}

// WriteByPsql is like WriteTo, but starts a new psql for each row.
func (c Connection) WriteByPsql(t *testing.T, table string) *Traffic {
	t.Helper()
	w, err := client.NewPsqlWriter(t.Context(), c.Endpoint(), table, c.Machine, c.Printed)
	if err != nil {
		t.Fatalf("create the table %s: %v", table, err)
	}
	return startWriter(t, w)
}
