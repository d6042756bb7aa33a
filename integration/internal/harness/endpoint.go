//go:build integration || bench

package harness

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/client"
)

// PrintedEndpoint returns the endpoint that pgrun connect prints.
func (c *Cluster) PrintedEndpoint(t *testing.T) client.Endpoint {
	t.Helper()
	shown := Run(t, "connect", "-i", c.Inventory()).Want(t, 0).Stdout
	_, line, _ := strings.Cut(shown, "libpq, pgx, psycopg ")
	uri, _, _ := strings.Cut(strings.TrimSpace(line), "\n")
	password, err := c.Secret("app")
	Must(t, err)
	return client.Endpoint{
		URI: uri, Password: password, Patience: 2 * MaxHold,
	}
}

// AwaitWritable waits until a row can be written.
func (c *Cluster) AwaitWritable(t *testing.T, within time.Duration) {
	t.Helper()
	e := c.PrintedEndpoint(t)
	Eventually(t, within, func(ctx context.Context) error {
		return e.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, "CREATE TABLE IF NOT EXISTS came (at timestamptz); INSERT INTO came VALUES (now())")
			return err
		})
	})
}

// Endpoint returns the endpoint that the application uses for a port of the balancers.
func (c *Cluster) Endpoint(t *testing.T, port int) client.Endpoint {
	t.Helper()
	password, err := c.Secret("app")
	if err != nil {
		t.Fatal(err)
	}
	return c.AppEndpoint(port, password)
}

func (c *Cluster) AppEndpoint(port int, password string) client.Endpoint {
	return client.Endpoint{Host: c.Entry().String(), Port: port, User: "app", Password: password, Database: "app"}
}

// WritableEndpoint connects to port 5000 with target_session_attrs=read-write.
func (c *Cluster) WritableEndpoint(ctx context.Context) error {
	password, err := c.Secret("app")
	if err != nil {
		return err
	}
	e := c.AppEndpoint(5000, password)
	config, err := pgx.ParseConfig("sslmode=prefer target_session_attrs=read-write connect_timeout=3")
	if err != nil {
		return err
	}
	config.Host, config.Port, config.User, config.Password, config.Database = e.Host, uint16(e.Port), e.User, e.Password,
		e.Database
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}
