package pgbouncer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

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
	return fmt.Sprintf("\"%s\" \"%s\"\n", Name, strings.ReplaceAll(r.Password.Reveal(), `"`, `""`)) // a backslash is only itself there
}
