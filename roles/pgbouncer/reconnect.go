package pgbouncer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/hostcmd/pooler"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	// seenPath holds the digest of the server's settings at the last RECONNECT. It is written only after the RECONNECT, so
	// if a run is killed in between, the next run reconnects again.
	seenPath = "/run/pgrun/pgbouncer-settings"
	// passfile holds the pooler's password while pgrun queries the leader.
	passfile = "/run/pgrun/pgbouncer-passfile"

	reconnectName = "PgBouncer's server connections"
)

// reconnectIfChanged makes PgBouncer reopen its server connections if PostgreSQL's settings have changed.
//
// Bounded: one query of the settings.
func (r *Role) reconnectIfChanged(ctx context.Context, t *runner.Target) error {
	if t.Check {
		return nil // no setting has changed
	}
	consoles, err := listConsoles(ctx, t.Observer)
	if err != nil || len(consoles) == 0 {
		return err
	}
	// Read the settings from the server, not the inventory: the leader and the pooler may be updated in different runs.
	var digest string
	var unknown error
	ask := modules.Change{
		Label:   modules.VerbWait.Of("for the settings that new sessions get").Internal(),
		Summary: "the server is queried", Waits: true,
	}
	ask.Apply = func(ctx context.Context, h modules.Host) error {
		digest, unknown = queryDigest(ctx, h, t.View, r.Password.Reveal())
		return ctx.Err()
	}
	if err := t.Ensure(ctx, modules.Always("settings that sessions begin with", ask)); err != nil {
		return err
	}
	if unknown != nil { // a replica may still be cloning
		if limit := findServerLimit(ctx, t.Observer); limit != "" { // the pooler might not get its connections back
			t.Skip(ctx, reconnectName, limit)
			t.Warn("not checked: whether pooled connections have the current settings (%s). Run site.yml again when "+
				"connections are free", limit)
			return nil
		}
		t.Skip(ctx, "comparison of the settings", fmt.Sprint("PgBouncer reconnects in any case: ", unknown))
	}
	if digest != "" { // a connection of a transaction pool may have a former client's settings
		digest += r.describeModes()
	}
	// A reload is not enough. A server connection keeps the settings that it started with, and PgBouncer passes some
	// settings of its first connection to all later clients.
	if err := t.Ensure(ctx, reconnectStep(consoles, digest)); err != nil || unknown != nil {
		return err
	}
	return r.clearFailedLookups(ctx, t)
}

// reconnectStep makes the pooler reconnect, unless the digest of the server's settings is unchanged since the last
// reconnect. If either digest is unknown, the pooler reconnects as a precaution, and the step reports no change.
func reconnectStep(consoles []console, digest string) modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		seen, err := r.ReadFile(ctx, seenPath, 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		change := &modules.Change{
			Label:   modules.Verb("replace").Of(reconnectName).Because("settings have changed"),
			Summary: "settings of a role, a database or the server have changed",
		}
		switch {
		case digest == "" || len(seen) == 0:
			change.Summary, change.Waits = "settings may have changed", true
			change.Label = modules.VerbWait.Of("for PgBouncer to replace its server connections")
		case digest == string(seen):
			return nil, nil
		}
		change.Apply = func(ctx context.Context, h modules.Host) error {
			if err := reconnectAll(ctx, h, consoles); err != nil {
				return modules.Hint(err, "pooled connections may still use the old settings, so run `pgrun site.yml`")
			}
			return writeRunFile(ctx, h, modules.Content{Path: seenPath, Data: []byte(digest), Attributes: modules.Root(0o600)})
		}
		return change, nil
	}
	return modules.Func{Name: reconnectName, Find: find}
}

func reconnectAll(ctx context.Context, h modules.Host, consoles []console) error {
	for _, c := range consoles {
		argv := program.ArgvNow(ctx, h, pooler.Reconnect(), c.Sockets(), strconv.Itoa(c.port))
		if _, err := h.Exec(ctx, modules.Command{Argv: argv}); err != nil {
			return journald.WithQuote(ctx, h, allUnits, err)
		}
	}
	return nil
}

// closeTimeout is how long reconnect.yml waits for the connections that are in use.
const closeTimeout = 5 * time.Second

// recycleConnections is the action of reconnect.yml.
//
// Bounded: by closeTimeout. PgBouncer closes the remaining connections by itself.
func (r *Role) recycleConnections(ctx context.Context, t *runner.Target) error {
	consoles, err := listConsoles(ctx, t.Observer)
	if err != nil {
		return err
	}
	if len(consoles) == 0 {
		t.Skip(ctx, reconnectName, "PgBouncer is not running")
		return nil
	}
	replace := func(ctx context.Context, h modules.Host) error {
		if err := reconnectAll(ctx, h, consoles); err != nil {
			return err
		}
		if t.Given["disconnect"] != "" { // from 1.26 on, PgBouncer keeps default_transaction_read_only for each client
			return r.disconnectClients(ctx, h, t.Observer)
		}
		ctx, cancel := context.WithTimeout(ctx, closeTimeout)
		defer cancel()
		for _, c := range consoles {
			_, err := h.Exec(ctx, (&Role{Port: c.port}).consoleCommand(t.View, c.process, "WAIT_CLOSE"))
			if errors.Is(err, context.DeadlineExceeded) {
				t.Warn("some of PgBouncer's old connections are still in use, and keep their locks and settings; each is " +
					"replaced when its transaction ends, or in session mode when its client disconnects")
				return nil
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	return t.Ensure(ctx, modules.Always(reconnectName, modules.Change{
		Label:   modules.Verb("replace").Of(reconnectName),
		Summary: "replaced", Apply: replace,
	}))
}

func validateTrue(_ *runner.View, value string) error {
	if value != "true" {
		return fmt.Errorf(`%q is not allowed: use "true", or leave the variable out`, value)
	}
	return nil
}

// console is the admin console of a process.
type console struct {
	process
	port int
}

// listConsoles returns the console of each listening process. The port is taken from the socket's name, since a changed
// port applies only after a restart.
func listConsoles(ctx context.Context, o *runner.Observer) ([]console, error) {
	all, err := processesWith(ctx, o, process.Sockets)
	if err != nil {
		return nil, err
	}
	var list []console
	for _, p := range all {
		names, err := o.ReadDir(ctx, p.Sockets())
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if port, err := strconv.Atoi(strings.TrimPrefix(name, ".s.PGSQL.")); err == nil {
				list = append(list, console{p, port})
			}
		}
	}
	return list, nil
}

// queryDigest calls [settingsFunction] on the pooler's server, logging in as the pooler does.
func queryDigest(ctx context.Context, h modules.Host, v *runner.View, password string) (string, error) {
	pg := postgres.Wanted(v)
	script := modules.Script{
		Bin: pg.Bin + "/psql", Socket: pg.Socket, Port: pg.Port, Major: pg.Major, User: Name,
		Text: "SELECT pgbouncer.settings();",
	}
	if pooling.IsOnBalancer(v) {
		password = escape.Passfile(password)
		err := writeRunFile(ctx, h, modules.Content{
			Path: passfile, Data: []byte("*:*:postgres:" + Name + ":" + password + "\n"),
			Attributes: modules.Attributes{Owner: Name, Group: Name, Mode: 0o600},
		})
		if err != nil {
			return "", err
		}
		defer func() { _ = h.Remove(context.WithoutCancel(ctx), passfile) }()
		script.Remote = fmt.Sprintf("%s user=%s passfile=%s sslmode=verify-full sslrootcert=%s connect_timeout=5",
			serverConninfo(v), Name, passfile, pki.AuthorityPath)
	}
	result, err := h.Exec(ctx, script.Command())
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(string(result.Stdout)), nil
}

// writeRunFile writes a file under /run, and creates its directory, which a reboot removes.
func writeRunFile(ctx context.Context, h modules.Host, file modules.Content) error {
	if err := modules.MakeMissingDir(ctx, h, path.Dir(file.Path)); err != nil {
		return err
	}
	return h.WriteFile(ctx, file)
}
