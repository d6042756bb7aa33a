package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// refusePaused refuses while Patroni is paused. Then it leaves PostgreSQL running when it stops,
// and would not start the restored data.
func refusePaused(ctx context.Context, o *runner.Observer) error {
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil || !unit.Running() {
		return err
	}
	own, err := conf.Read(ctx, o)
	if err != nil {
		return err
	}
	kv, there, err := api.Of(o.View, o.Get).Get(ctx, []byte(own.Namespace+"/"+own.Scope+"/config"))
	if err != nil || !there {
		return err
	}
	if _, paused := resumed(kv.Value); paused {
		return runner.Refusing("Patroni is paused, and would leave PostgreSQL running when it stops").
			Next("find out who did it and why, run resume.yml, and then this again")
	}
	return nil
}

// resumed returns the settings of the members without a pause, and whether there was one.
func resumed(settings []byte) (without []byte, paused bool) {
	var all map[string]json.RawMessage
	var pause any
	if json.Unmarshal(settings, &all) != nil || json.Unmarshal(all["pause"], &pause) != nil || !rest.On(pause) {
		return settings, false
	}
	delete(all, "pause")
	without, err := json.Marshal(all)
	return without, err == nil
}

// serves reports whether a server runs with the data in a folder. Patroni's unit can have ended
// without it, and a file of a server that was killed says nothing.
func serves(ctx context.Context, r modules.Reader, data string) (bool, error) {
	path := data + "/postmaster.pid"
	text, err := r.ReadFile(ctx, path, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	line, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		return false, fmt.Errorf("%s does not say which process serves: remove it if PostgreSQL does not run there", path)
	}
	name, err := r.ReadFile(ctx, fmt.Sprintf("/proc/%d/comm", max(pid, -pid)), 0)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) { // it has just ended
		return false, nil
	}
	return strings.TrimSpace(string(name)) == "postgres", err
}

// ended waits until no server runs with the data in a folder.
func ended(data string) modules.Until {
	return modules.Until{Name: "PostgreSQL has stopped", Deadline: rest.RestartDeadline, Met: func(ctx context.Context, r modules.Reader) (string, error) {
		runs, err := serves(ctx, r, data)
		if err != nil || !runs {
			return "", err
		}
		return stillServes(data), nil
	}}
}

func stillServes(data string) string {
	return fmt.Sprintf("PostgreSQL still runs with the data in %s: stop it as postgres with `pg_ctl stop --mode=fast --pgdata=%[1]s`, and run the same command again", data)
}

// refuseServing refuses to move data with which a server runs: it would go on writing to it.
func refuseServing(ctx context.Context, r modules.Reader, data string) error {
	runs, err := serves(ctx, r, data)
	if err != nil || !runs {
		return err
	}
	return runner.Refuse("%s", stillServes(data))
}
