package patronikit

import (
	"context"
	"errors"
	"strconv"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/postgres"
)

// ListensOn returns the port of the server that runs on a data directory, or "" if none does.
func ListensOn(ctx context.Context, r modules.Reader, data string) (string, error) {
	server, err := postmaster.Find(ctx, r, data)
	if errors.Is(err, postmaster.ErrNoPID) { // left by a crash
		return "", nil
	}
	if server == nil || server.IsSingleUser {
		return "", err
	}
	return server.Port, nil
}

// StopPatroni returns the step that stops Patroni, which stops PostgreSQL unless it is paused. It also disables the
// unit, so that a reboot does not start Patroni too early.
func StopPatroni(i postgres.Installation) modules.Module {
	return WithProgress(i, modules.Service{Name: conf.Unit, Stopped: true, Disabled: true, Deadline: gauge.Deadline})
}

// Stop returns StopBoth as a step.
func Stop(i postgres.Installation) modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		unit, err := StopPatroni(i).Check(ctx, r)
		if err != nil {
			return nil, err
		}
		port, err := ListensOn(ctx, r, i.Data)
		if unit == nil && port == "" {
			return nil, err
		}
		return &modules.Change{Summary: "fast shutdown", Deadline: gauge.Deadline,
			Label: modules.VerbStop.Of("Patroni and PostgreSQL"),
			Apply: func(ctx context.Context, h modules.Host) error { return StopBoth(ctx, h, i) }}, nil
	}
	return modules.Func{Name: "stop Patroni and PostgreSQL", Find: find}
}

// StopBoth stops Patroni and then PostgreSQL. Call it within a single modules.Change, which a host completes even if it
// loses the connection to the controller.
func StopBoth(ctx context.Context, h modules.Host, i postgres.Installation) error {
	// A paused Patroni leaves PostgreSQL running. If only Patroni were stopped, the primary would keep running alongside
	// the next leader.
	change, err := StopPatroni(i).Check(ctx, h)
	if change != nil {
		err = change.Apply(ctx, h)
	}
	if err != nil {
		return err
	}
	return ShutDown(ctx, h, i)
}

// ShutDown stops the server of an installation cleanly, if one runs.
func ShutDown(ctx context.Context, h modules.Host, i postgres.Installation) error {
	port, err := ListensOn(ctx, h, i.Data)
	if port == "" {
		return err
	}
	const year = "--timeout=31536000" // pg_ctl cannot wait without a limit
	return WatchServer(ctx, h, i, func(ctx context.Context) error {
		_, err := h.Exec(ctx, modules.Command{
			Argv: []string{i.Bin + "/pg_ctl", "stop", "--silent", "--mode=fast", year, "--pgdata=" + i.Data},
			User: pgusers.Superuser, Deadline: gauge.Deadline,
		})
		return err
	})
}

// KillPatroni has systemd start Patroni again beside the running server. An orderly stop would stop PostgreSQL too.
func KillPatroni(ctx context.Context, h modules.Host) error {
	unit, err := h.Unit(ctx, conf.Unit)
	if err != nil || unit.MainPID == 0 {
		return err
	}
	_, err = h.Exec(ctx, modules.Command{Argv: []string{"sh", "-c", `kill -KILL "$0"`, strconv.Itoa(unit.MainPID)}})
	return err
}
