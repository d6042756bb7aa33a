package pgbouncer

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// renderHBA returns the pooler's HBA rules; the first match wins. The server sees only the pooler's address, so these
// rules must reject whatever the server would.
func renderHBA(v *runner.View) string {
	var text strings.Builder
	kind := "host"
	add := func(database, user, address, method string) {
		fmt.Fprintf(&text, "%s %s %s %s %s\n", kind, database, user, address, method)
	}
	reject := func(database, user string) {
		add(database, user, "0.0.0.0/0", "reject")
		add(database, user, "::/0", "reject")
	}
	text.WriteString("# Written by pgrun: a change made here is lost at its next run.\nlocal pgbouncer postgres peer\n")
	if name := monitorUser(v); name != "" {
		text.WriteString("local pgbouncer " + name + " peer\n")
	}
	reject("pgrun_login", "all")
	inside := logins.InsideHosts(v)
	for _, p := range inside {
		add("postgres", pgusers.Probe, logins.HostPrefix(p), "scram-sha-256")
	}
	reject("postgres", "all")
	for _, user := range []string{pgusers.Superuser, pgusers.Replicator, pgusers.RewindUser, pgusers.Probe, Name,
		monitorUser(v)} {
		if user != "" {
			reject("all", user)
		}
	}
	for _, line := range ruleLines(v) {
		text.WriteString(line + "\n")
	}
	kind = runner.Section[*pki.Role](v).HostRule()
	for _, p := range inside {
		add("all", "all", logins.HostPrefix(p), "scram-sha-256")
	}
	for _, network := range clientNetworks(v) {
		add("all", "all", network.Masked().String(), "scram-sha-256")
	}
	kind = "host"
	add("all", "all", "127.0.0.0/8", "scram-sha-256")
	return text.String()
}

// clientNetworks returns the networks that may connect. On a balancer, they are the same as for HAProxy.
func clientNetworks(v *runner.View) []netip.Prefix {
	if pooling.IsOnBalancer(v) {
		return runner.Section[*haproxy.Role](v).Networks(v)
	}
	return runner.Section[*cluster.Role](v).Networks
}

// renderUserlist returns userlist.txt: the console users and the pooler's own database role.
func (r *Role) renderUserlist(v *runner.View) string {
	text := "\"postgres\" \"\"\n"
	if name := monitorUser(v); name != "" {
		text += "\"" + name + "\" \"\"\n"
	}
	if pooling.IsOnBalancer(v) {
		text += r.authUserLine()
	}
	return text
}

// authUserLine returns the userlist.txt line for PgBouncer's own database role.
func (r *Role) authUserLine() string {
	return quote.Identifier(Name) + " " + quote.Identifier(r.Password.Reveal()) + "\n"
}
