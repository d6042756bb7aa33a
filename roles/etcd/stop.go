package etcd

import (
	"context"

	"github.com/pgrun/pgrun/internal/hostcmd/etcdstop"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/resize"
	"github.com/pgrun/pgrun/runner"
)

// stopDropIn is apart from the main drop-in, whose change would restart the members.
const stopDropIn = dropInDir + "/pgrun_stop.conf"

// ensureAbruptStop makes every stop of the unit, by whomever, safe for Patroni. It needs no restart.
func ensureAbruptStop(ctx context.Context, t *runner.Target) error {
	text := `# Written by pgrun.
[Service]
# After SIGTERM, etcd fails the requests in flight with an error that Patroni does not retry, so the
# leader demotes itself. SIGHUP ends etcd at once, and Patroni retries at another member.
# etcd has synced all that it has acknowledged.
KillSignal=SIGHUP
# SIGTERM would also have transferred etcd's leadership.
ExecStop=-` + program.Line(etcdstop.Transfer(), configPath) + `
`
	return t.Ensure(ctx, program.Install(),
		resize.WithDaemonReload(modules.File{Path: stopDropIn, Content: text, Attributes: modules.Root(0o644)}))
}
