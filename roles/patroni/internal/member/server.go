package member

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
)

// ListensOn returns the port of the server that runs on a data directory, or "" if none does.
func ListensOn(ctx context.Context, r modules.Reader, data string) (string, error) {
	text, err := r.ReadFile(ctx, data+"/postmaster.pid", 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	lines := append(strings.Split(string(text), "\n"), "", "", "")
	pid, _ := strconv.Atoi(lines[0])
	if name, _ := r.ReadFile(ctx, fmt.Sprintf("/proc/%d/comm", pid), 0); !strings.HasPrefix(string(name), "postgres") {
		return "", nil // a stale file, left by a crash
	}
	return lines[3], nil
}

// ShutDown stops the server of an installation cleanly, if one runs.
func ShutDown(ctx context.Context, h modules.Host, i postgres.Installation) error {
	port, err := ListensOn(ctx, h, i.Data)
	if port == "" {
		return err
	}
	_, err = h.Exec(ctx, modules.Command{
		Argv: []string{i.Bin + "/pg_ctl", "stop", "--silent", "--mode=fast", "--timeout=300", "--pgdata=" + i.Data},
		User: postgres.Superuser, Deadline: rest.RestartDeadline + time.Minute,
	})
	return err
}

// Stopped returns a module that stops and disables Patroni's unit. Disabling it keeps a reboot from starting Patroni
// too early.
func Stopped() modules.Service {
	return modules.Service{Name: conf.Unit, Stopped: true, Disabled: true, Deadline: rest.RestartDeadline}
}

// StopBoth stops Patroni and then PostgreSQL. Call it within a single modules.Change, which a host completes even if it
// loses the connection to the controller.
func StopBoth(ctx context.Context, h modules.Host, i postgres.Installation) error {
	// A paused Patroni leaves PostgreSQL running. If only Patroni were stopped, the primary would keep running alongside
	// the next leader.
	change, err := Stopped().Check(ctx, h)
	if change != nil {
		err = change.Apply(ctx, h)
	}
	if err != nil {
		return err
	}
	return ShutDown(ctx, h, i)
}

// Answers reports whether a server that speaks PostgreSQL's protocol responds at the address. It does not log in.
func Answers(ctx context.Context, r modules.Reader, with postgres.Server, where ...string) (bool, error) {
	_, err := r.Query(ctx, modules.Command{Argv: append([]string{with.Bin + "/pg_isready", "--timeout=3"}, where...)})
	if exit, ended := errors.AsType[*modules.ExitError](err); ended {
		return exit.Code == 1, nil // a server that is starting
	}
	return err == nil, err
}
