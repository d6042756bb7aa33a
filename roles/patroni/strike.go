package patroni

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// leaderOnly is the Due of what only the leader does.
func leaderOnly(ctx context.Context, o *runner.Observer) (string, error) {
	is, err := leading(ctx, o)
	if err != nil || !is {
		return "", err
	}
	return "it leads", nil
}

func (r *Role) strikeDue(ctx context.Context, o *runner.Observer) (string, error) {
	what := service.Killed(o)
	if what != service.Leader && what != service.Replica {
		return "", nil
	}
	is, err := leading(ctx, o)
	if err != nil || is != (what == service.Leader) {
		return "", err
	}
	return "it is a " + what, nil
}

// strikeRank puts the replica first for which commits wait.
func strikeRank(ctx context.Context, o *runner.Observer) (int, error) {
	c, err := rest.Of(o.Host).Cluster(ctx, o)
	if m, _ := c.Member(o.Host.Name); err != nil || m.Synchronous() {
		return 0, err
	}
	if rest.Delay(o.Host) > 0 { // nobody would miss it
		return 2, nil
	}
	return 1, nil
}

// strike kills Patroni and PostgreSQL together. The watchdog would restart the host then, as it
// should; but a drill must not end what else runs there.
func (r *Role) strike(ctx context.Context, t *runner.Target) error {
	armed, err := r.fence().Armed(ctx, t)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, service.Crash("Patroni and PostgreSQL", conf.Unit, r.absence())); err != nil || !armed || t.Check {
		return err
	}
	return t.Ensure(ctx, modules.Always("turn the watchdog off", modules.Change{Summary: "nobody answers it", Apply: func(ctx context.Context, h modules.Host) error {
		// This letter says that the end of the program is no failure.
		if _, err := h.Exec(ctx, modules.Command{Argv: []string{"tee", r.WatchdogDevice}, Stdin: []byte("V")}); err != nil {
			return fmt.Errorf("the host may restart within %d s: %w", r.timing().TTL, err)
		}
		return nil
	}}))
}
