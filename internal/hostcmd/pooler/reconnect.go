// Package pooler has the helper command that replaces PgBouncer's server connections.
package pooler

import (
	"context"
	"fmt"
	"net"
	"os/user"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
)

const (
	admin = "postgres"
	// loginTimeout is how long a login to the server may delay the RECONNECT. Without a leader it stays pending.
	loginTimeout = 5 * time.Second
)

// Reconnect returns the command "pooler-reconnect SOCKET-DIRECTORY PORT", which root runs.
func Reconnect() helper.Command {
	run := func(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
		port, err := strconv.Atoi(args[1])
		if err != nil {
			return 1, err
		}
		if err := becomeAdmin(); err != nil {
			return 1, fmt.Errorf("cannot become the user %s: %w", admin, err)
		}
		login := pgclient.Login{
			Host: args[0], Port: port, Database: "pgbouncer", User: admin, SSLMode: "disable",
			Dial: new(net.Dialer).DialContext,
		}
		return 0, login.Session(ctx, func(c *pgclient.Conn) error { return reconnectBetweenLogins(ctx, c.Query) })
	}
	return helper.Command{Name: "pooler-reconnect", Needs: 2, Run: run}
}

// becomeAdmin is for the console's peer authentication. That user may be unable to start this binary itself.
func becomeAdmin() error {
	account, err := user.Lookup(admin)
	if err != nil {
		return err
	}
	uid, err := strconv.Atoi(account.Uid)
	if err != nil {
		return err
	}
	return syscall.Setuid(uid)
}

type console func(ctx context.Context, command string) (pgclient.Reply, error)

// reconnectBetweenLogins waits for a moment at which PgBouncer is not logging in to the server. RECONNECT aborts such a
// login, PgBouncer counts it as failed, and the pool then disconnects all its clients for server_login_retry.
//
// Bounded: by loginTimeout.
func reconnectBetweenLogins(ctx context.Context, query console) error {
	for end := time.Now().Add(loginTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		pools, err := query(ctx, "SHOW POOLS")
		if err != nil {
			return err
		}
		if !hasPendingLogin(pools) {
			break
		}
	}
	_, err := query(ctx, "RECONNECT")
	return err
}

func hasPendingLogin(pools pgclient.Reply) bool {
	at := slices.IndexFunc(pools.Columns, func(c pgclient.Column) bool { return c.Name == "sv_login" })
	return at >= 0 &&
		slices.ContainsFunc(pools.Rows, func(row []*string) bool { return row[at] != nil && *row[at] != "0" })
}
