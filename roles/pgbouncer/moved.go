package pgbouncer

import (
	"context"
	"errors"
	"io/fs"
	"regexp"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

var listenPort = regexp.MustCompile(`(?m)^listen_port = (\d+)$`)

// refuseMoved refuses another port while balancers send clients to the one that is open: the
// pooler opens the new one only when it restarts, and closes the old one then.
func (r *Role) refuseMoved(ctx context.Context, t *runner.Target) error {
	u, err := t.Unit(ctx, unit)
	if err != nil || !u.Running() || len(t.Group("balancers")) == 0 {
		return err
	}
	text, err := t.ReadFile(ctx, configPath, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	found := listenPort.FindSubmatch(text)
	if err != nil || found == nil || string(found[1]) == strconv.Itoa(r.Port) {
		return err
	}
	return runner.Refusing("PgBouncer on %s listens on port %s, and pgbouncer.port is %d", t.Host.Name, found[1], r.Port).
		Because("clients behind the balancers would find no server while that changes").
		Next("write port: %s", found[1]).
		Next("or, to move it, plan an outage: `systemctl stop 'pgbouncer*'` on all hosts of the group poolers, " +
			"and then run site.yml on all hosts")
}

// refuseLostTLS refuses to turn TLS off because the section pki is missing: it may be in a file
// that somebody forgot to name. The way to end it is the same as for PostgreSQL.
func refuseLostTLS(ctx context.Context, t *runner.Target) error {
	text, err := t.ReadFile(ctx, configPath, 0)
	if errors.Is(err, fs.ErrNotExist) || encrypts(t.View) || !strings.Contains(string(text), pki.CertificatePath(Name)) {
		return nil
	}
	if err != nil {
		return err
	}
	if set, _ := runner.Section[*postgres.Role](t.View).Settings(); rest.Meaning(set["ssl"]) == "off" {
		return nil
	}
	return runner.Refusing("PgBouncer would lose TLS").
		Because("it uses a certificate of the section pki, and the inventory no longer has that section").
		Next("restore it as it was").
		Next("or, to turn TLS off, write ssl: off in postgres.parameters")
}
