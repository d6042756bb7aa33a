package pgbouncer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// hba returns the pooler's rules, of which the first that matches counts. The server
// sees only the pooler, so they have to refuse what the server would.
func hba(v *runner.View) string {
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
	if name := monitor(v); name != "" {
		text.WriteString("local pgbouncer " + name + " peer\n")
	}
	reject("pgrun_login", "all")
	inside := postgres.Inside(v)
	for _, p := range inside {
		add("postgres", postgres.Probe, postgres.Single(p), "scram-sha-256")
	}
	reject("postgres", "all")
	for _, user := range []string{postgres.Superuser, postgres.Replicator, postgres.RewindUser, postgres.Probe, Name, monitor(v)} {
		if user != "" {
			reject("all", user)
		}
	}
	for _, rule := range runner.Section[*postgres.Role](v).HBA {
		if counts(rule) && !unknown(rule) {
			text.WriteString(pooled(rule).Line() + "\n")
		}
	}
	kind = runner.Section[*pki.Role](v).HostRule()
	for _, p := range inside {
		add("all", "all", postgres.Single(p), "scram-sha-256")
	}
	for _, network := range networks(v) {
		add("all", "all", network.Masked().String(), "scram-sha-256")
	}
	kind = "host"
	add("all", "all", "127.0.0.0/8", "scram-sha-256")
	return text.String()
}

// counts reports whether a rule of the server can match a client of the pooler.
func counts(r postgres.Rule) bool {
	return slices.Contains([]string{"", "host", "hostssl", "hostnossl", "hostnogssenc"}, r.Type)
}

// pooled returns a rule as the pooler can apply it. It knows no methods but
// passwords, and refuses who needs another.
func pooled(r postgres.Rule) postgres.Rule {
	method := "reject"
	if slices.Contains([]string{"", "scram-sha-256", "md5"}, r.Method) {
		method = "scram-sha-256"
	}
	kind := "host"
	if r.Type == "hostssl" || r.Type == "hostnossl" {
		kind = r.Type
	}
	return postgres.Rule{Type: kind, Database: r.Database, User: r.User, Address: r.Address, Method: method}
}

// unknown reports whether a rule has a group, a regular expression or a word
// that PgBouncer does not know.
func unknown(r postgres.Rule) bool {
	for word := range strings.SplitSeq(r.Database+","+r.User, ",") {
		word = strings.TrimSpace(word)
		if strings.HasPrefix(word, "+") || strings.HasPrefix(word, "/") || word == "samerole" || word == "samegroup" {
			return true
		}
	}
	return false
}

// networks are those that may connect: on a balancer, the ones that HAProxy lets in.
func networks(v *runner.View) []netip.Prefix {
	if front(v) {
		return runner.Section[*haproxy.Role](v).Networks(v)
	}
	return runner.Section[*cluster.Role](v).Networks
}

// LeftOut names the hosts that --limit excludes although they need the same password: the
// other poolers on balancers, and for a pooler the database hosts too.
func LeftOut(o *runner.Observer) []string {
	if !InFront(o.View) {
		return nil
	}
	hosts := o.Group("poolers")
	if front(o.View) {
		hosts = append(hosts, o.Group("postgres")...)
	}
	var names []string
	for _, p := range hosts {
		if slices.Contains(o.LeftOut, p.Name) {
			names = append(names, p.Name)
		}
	}
	return names
}

// refusePassword refuses another password than the one with which the pooler runs, while
// --limit leaves out hosts that need it too: new clients would be turned away until they
// have it.
func (r *Role) refusePassword(ctx context.Context, t *runner.Target) error {
	left := LeftOut(t.Observer)
	if len(left) == 0 {
		return nil
	}
	text, err := t.ReadFile(ctx, usersPath, 0)
	if errors.Is(err, fs.ErrNotExist) || err == nil && strings.Contains(string(text), r.user()) {
		return nil
	}
	if err != nil {
		return err
	}
	return runner.Refusing("pgbouncer.password is another one than PgBouncer on %s has, and --limit leaves out %s",
		t.Host.Name, strings.Join(left, ", ")).
		Because("new clients would be turned away until all have it").
		Next("run on all hosts, without --limit")
}

// users are those that the pooler knows by itself: people at its console, and its own role.
func (r *Role) users(v *runner.View) string {
	text := "\"postgres\" \"\"\n"
	if name := monitor(v); name != "" {
		text += "\"" + name + "\" \"\"\n"
	}
	if front(v) {
		text += r.user()
	}
	return text
}

// user is the line of the pooler's own role.
func (r *Role) user() string {
	return fmt.Sprintf("\"%s\" \"%s\"\n", Name,
		strings.ReplaceAll(r.Password.Reveal(), `"`, `""`)) // a backslash is only itself there
}
