package command

import (
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/runner"
)

// way is how one role gets into a cluster.
type way struct {
	doors   []runner.Door
	login   runner.Login
	replica bool
	// root is the file with the authority's certificate, or "" without TLS.
	root string
}

// direct reports whether the addresses are those of the servers, among which the
// client has to find the right one.
func (w way) direct() bool { return w.doors[0].Purpose == runner.DoorServer }

func (w way) describe(cluster, execLine string) string {
	what := "writes"
	if w.replica {
		what = "reads from a replica"
	}
	text := fmt.Sprintf("%s: role %s, database %s, %s\n\n", printable(cluster), printable(w.login.Role), printable(w.login.Database), what)
	for _, line := range [][2]string{
		{"psql", "psql '" + w.uri() + "'"},
		{"libpq, pgx, psycopg", w.uri()},
		{"JDBC", w.jdbc()},
		{".NET", w.dotnet()},
	} {
		text += fmt.Sprintf("  %-21s%s\n", line[0], printable(line[1]))
	}
	if w.root != "" {
		text += "\n" + w.root + " is the authority's certificate, pki.ca_certificate of the inventory.\n"
	}
	if w.login.Password.IsSet() {
		return text + "\nThe password is the inventory's; `" + printable(execLine) + "` starts psql with it.\n"
	}
	return text + "\nThe inventory has no password of this role.\n"
}

// printable replaces what would move the cursor or break the line.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}

// uri is that of libpq, which tries several hosts in order.
func (w way) uri() string {
	u := url.URL{Scheme: "postgresql", User: url.User(w.login.Role), Host: w.hosts(), Path: "/" + w.login.Database}
	list := w.options("target_session_attrs=read-write", "target_session_attrs=prefer-standby", "connect_timeout=")
	u.RawQuery = strings.Join(append(list, w.verified("sslmode=verify-full", "sslrootcert="+w.escapedRoot())...), "&")
	return u.String()
}

func (w way) jdbc() string {
	list := append([]string{"user=" + url.QueryEscape(w.login.Role)},
		w.options("targetServerType=primary", "targetServerType=preferSecondary", "connectTimeout=")...)
	list = append(list, w.verified("sslmode=verify-full", "sslrootcert="+w.escapedRoot())...)
	return "jdbc:postgresql://" + w.hosts() + "/" + url.PathEscape(w.login.Database) + "?" + strings.Join(list, "&")
}

func (w way) dotnet() string {
	list := append([]string{"Host=" + w.hosts(), "Username=" + dotnetValue(w.login.Role), "Database=" + dotnetValue(w.login.Database)},
		w.options("Target Session Attributes=read-write", "Target Session Attributes=prefer-standby", "Timeout=")...)
	return strings.Join(append(list, w.verified("SSL Mode=VerifyFull", "Root Certificate="+dotnetValue(w.root))...), ";")
}

// escapedRoot returns the certificate's path for a URI. libpq does not take + for a space.
func (w way) escapedRoot() string {
	return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(w.root))
}

// dotnetValue quotes a value that would end its entry.
func dotnetValue(value string) string {
	if !strings.ContainsAny(value, `;'"= `) {
		return value
	}
	return `"` + strings.ReplaceAll(value, `"`, `""`) + `"`
}

// options returns what a client needs to find the leader, or a replica, by itself.
// A balancer has found it already. timeout is the option's name: a connection that is
// made during a failover may never get an answer.
func (w way) options(leader, replica, timeout string) []string {
	var options []string
	switch {
	case !w.direct():
	case w.replica:
		options = append(options, replica)
	default:
		options = append(options, leader)
	}
	if len(w.doors) > 1 { // a host that is gone must not hold up the next one
		return append(options, timeout+"3")
	}
	if w.doors[0].Rank > 0 && !w.direct() { // a pooler that holds its clients through a switchover
		return append(options, timeout+"60")
	}
	return append(options, timeout+"10")
}

// verified returns the options by which a client verifies the server.
func (w way) verified(options ...string) []string {
	if w.root == "" {
		return nil
	}
	return options
}

func (w way) hosts() string {
	hosts := make([]string, len(w.doors))
	for i, door := range w.doors {
		hosts[i] = net.JoinHostPort(door.Address.Unmap().String(), strconv.Itoa(door.Port))
	}
	return strings.Join(hosts, ",")
}
