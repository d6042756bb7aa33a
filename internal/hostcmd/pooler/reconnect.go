// Package pooler has the helper commands that pause PgBouncer, and replace its server connections.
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

// Reconnect returns the command "pooler-reconnect SOCKET-DIRECTORY PORT", which root or postgres runs.
func Reconnect() helper.Command { return newConsoleCommand("pooler-reconnect", reconnectBetweenLogins) }

// newConsoleCommand returns a command that works on the console at its arguments SOCKET-DIRECTORY PORT.
func newConsoleCommand(name string, work func(context.Context, console) error) helper.Command {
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
		return 0, login.Session(ctx, func(shared *pgclient.Conn) error {
			return work(ctx, func(waiting context.Context, command string) (reply pgclient.Reply, _ error) {
				if command != "PAUSE" {
					return shared.Query(waiting, command)
				}
				// It blocks its connection. The end of the wait must send no cancel request, which would end the pause.
				return reply, login.Session(ctx, func(own *pgclient.Conn) error {
					_, err := own.Query(waiting, command)
					return err
				})
			})
		})
	}
	return helper.Command{Name: name, Needs: 2, Run: run}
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

func reconnectBetweenLogins(ctx context.Context, query console) error {
	if err := awaitLogins(ctx, query, loginTimeout); err != nil {
		return err
	}
	_, err := query(ctx, "RECONNECT")
	return err
}

// awaitLogins waits for a moment at which PgBouncer is not logging in to the server. RECONNECT and PAUSE abort such a
// login, PgBouncer counts it as failed, and the pool then disconnects its clients until another login has succeeded.
//
// Bounded: by the timeout, after which the caller goes on.
func awaitLogins(ctx context.Context, query console, timeout time.Duration) error {
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		if pools, err := query(ctx, "SHOW POOLS"); err != nil || !hasPendingLogin(pools) {
			return err
		}
	}
	return nil
}

func hasPendingLogin(pools pgclient.Reply) bool {
	return hasRow(pools, func(row row) bool { return row("sv_login") != "" && row("sv_login") != "0" })
}

// row returns the value of a column, or "".
type row func(column string) string

func hasRow(table pgclient.Reply, matches func(row) bool) bool {
	return slices.ContainsFunc(table.Rows, func(values []*string) bool {
		return matches(func(column string) string {
			at := slices.IndexFunc(table.Columns, func(c pgclient.Column) bool { return c.Name == column })
			if at < 0 || values[at] == nil {
				return ""
			}
			return *values[at]
		})
	})
}
