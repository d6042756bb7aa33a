// Package ldapwatch keeps an LDAP server that hangs from stopping the clients that do not need it. It aborts the TCP
// connections on which PgBouncer or PostgreSQL wait, as `ss --kill` does, so that their LDAP logins fail.
//
// Neither program has a timeout that would do. PgBouncer verifies LDAP logins one at a time, and its main thread sleeps
// while the queue of 20 is full. In PostgreSQL each waiting login takes one of max_connections. The watch is not in the
// path of a login: it sees no password, and logins work without it.
package ldapwatch

import (
	"context"
	"fmt"
	"os/user"
	"strconv"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Commands returns the helper commands of this package.
func Commands() []helper.Command { return []helper.Command{WatchPooler(), WatchServer(), Probe()} }

// WatchPooler runs until it is stopped. Its arguments are PgBouncer's system user and the LDAP servers' ports.
func WatchPooler() helper.Command { return watchCommand("ldap-watch-pooler", (*watch).relievePooler) }

// WatchServer is like [WatchPooler], for PostgreSQL.
func WatchServer() helper.Command { return watchCommand("ldap-watch-server", (*watch).relieveServer) }

// Probe fails if this machine does not let a watch do its work.
func Probe() helper.Command {
	run := func(ctx context.Context, _ []string, _ helper.Stdio) (int, error) { return 0, probeKernel(ctx) }
	return helper.Command{Name: "ldap-watch-probe", Run: run}
}

func watchCommand(name string, relieve func(*watch, context.Context) error) helper.Command {
	run := func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		k, err := parseArguments(args[0], args[1:])
		if err != nil {
			return 0, err
		}
		w := &watch{machine: k, log: std.Err}
		for {
			if err := w.awaitNextLook(ctx); err != nil {
				return 0, err
			}
			if err := relieve(w, ctx); err != nil {
				return 0, err
			}
		}
	}
	return helper.Command{Name: name, Needs: 2, Run: run}
}

func parseArguments(name string, ports []string) (kernel, error) {
	account, err := user.Lookup(name)
	if err != nil {
		return kernel{}, err
	}
	uid, err := strconv.ParseUint(account.Uid, 10, 32)
	if err != nil {
		return kernel{}, err
	}
	k := kernel{uid: uint32(uid)}
	for _, word := range ports {
		port, err := strconv.ParseUint(word, 10, 16)
		if err != nil || port == 0 {
			return kernel{}, fmt.Errorf("%q is not a port", word)
		}
		k.ports = append(k.ports, uint16(port))
	}
	return k, nil
}
