package restore

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/postgres"
)

// promoting is the unit in which the restored server ends its recovery.
const promoting = "pgrun-restore"

// promote begins a new timeline with the restored data.
func (j *job) promote() modules.Module {
	return modules.Func{Name: "end of the recovery", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if done, err := modules.Lookup(ctx, r, j.mark("promoted")); err != nil || done != nil {
			return nil, err
		}
		settings, err := j.withoutLost(ctx, r)
		if err != nil {
			return nil, err
		}
		return j.endRecovery(j.restored(), settings).Check(ctx, r)
	}}
}

// endRecovery begins a new timeline with the data in a folder. more are settings for that.
func (j *job) endRecovery(data string, more map[string]string) modules.Module {
	return modules.Func{Name: "end of the recovery", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if done, err := modules.Lookup(ctx, r, j.mark("promoted")); err != nil || done != nil {
			return nil, err
		}
		return &modules.Change{Summary: "a new timeline begins", Deadline: long, Apply: func(ctx context.Context, h modules.Host) error {
			settings := j.alone()
			maps.Copy(settings, more)
			settings["listen_addresses"], settings["unix_socket_directories"] = "", data
			settings["recovery_target_action"] = "promote"
			settings["archive_mode"], settings["archive_command"] = "on", "/bin/false" // Patroni's server archives what this one leaves
			apart, err := j.apart(ctx, h, data)
			if err != nil {
				return err
			}
			argv := append([]string{
				"systemd-run", "--quiet", "--collect", "--unit=" + promoting, "--description=PostgreSQL ends its recovery", "--uid=" + postgres.Superuser, "--gid=" + postgres.Superuser,
				"--property=Type=notify", "--property=TimeoutStartSec=infinity", "--property=TimeoutStopSec=infinity", "--property=KillSignal=SIGINT",
			}, append(apart, j.postgres(data, settings)...)...)
			if err := stopPromoting(ctx, h); err != nil { // of a run that died
				return err
			}
			if _, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: long}); err != nil {
				return modules.Hint(err, "see `journalctl -u %s` on %s; restore-undo.yml goes back to the former data", promoting, j.Host.Name)
			}
			err = modules.Wait(ctx, h, j.recovered(data))
			if err == nil {
				err = errors.Join(j.admit(ctx, h, data), j.dropUncommitted(ctx, h, data))
			}
			if err := errors.Join(err, h.Job(ctx, promoting+".service", "stop"), j.whole(ctx, h, data)); err != nil {
				return err
			}
			return h.WriteFile(ctx, modules.Content{Path: j.mark("promoted"), Attributes: modules.Root(0o600)})
		}}, nil
	}}
}

// admit gives the roles of Patroni the passwords that it has now. They may have changed since the moment of the data, and
// then no member could follow.
func (j *job) admit(ctx context.Context, h modules.Host, data string) error {
	passwords, err := conf.Passwords(ctx, h)
	if err != nil {
		return err
	}
	own := postgres.Own(passwords["superuser"], passwords["replication"], passwords["rewind"])
	for _, step := range postgres.Admitted(j.Target, j.serverIn(data), own) {
		change, err := step.Check(ctx, h)
		if err != nil {
			return err
		}
		if change == nil {
			continue
		}
		if err := change.Apply(ctx, h); err != nil {
			return err
		}
	}
	return nil
}

// serverIn is the server that runs alone with the data in a folder.
func (j *job) serverIn(data string) postgres.Server {
	alone := j.server
	alone.Data, alone.Socket = data, data
	return alone
}

func stopPromoting(ctx context.Context, h modules.Host) error {
	unit, err := h.Unit(ctx, promoting+".service")
	if err != nil || !unit.Running() {
		return err
	}
	return h.Job(ctx, promoting+".service", "stop")
}

// recovered waits until the restored server takes writes. systemd takes it for started as soon
// as it replays WAL.
func (j *job) recovered(data string) modules.Until {
	alone := j.serverIn(data)
	return modules.Until{Name: "the recovery has ended", Deadline: long, Every: 500 * time.Millisecond, Met: func(ctx context.Context, r modules.Reader) (string, error) {
		if unit, err := r.Unit(ctx, promoting+".service"); err != nil || !unit.Running() {
			return "", modules.Hopeless(errors.Join(err, errors.New("the restored server has ended before it led (see `journalctl -u "+promoting+"`): if it could not restore WAL, the repository failed, and the same command goes on")))
		}
		replays := true
		err := alone.Query(ctx, r, "postgres", "SELECT pg_catalog.to_json(pg_catalog.pg_is_in_recovery());\n", nil, &replays)
		if err != nil || replays {
			return "it replays WAL", nil
		}
		return "", nil
	}}
}

// whole makes sure that the data is whole, and that nothing would be replayed after the target.
func (j *job) whole(ctx context.Context, r modules.Reader, data string) error {
	text, err := j.control(ctx, r, data)
	if err != nil {
		return err
	}
	if !stateEnded.Match(text) {
		return errors.New("the restored server was stopped before the end of its recovery: run restore.yml again")
	}
	return nil
}

var stateEnded = regexp.MustCompile(`(?m)^Database cluster state: +shut down$`)

// forget removes from etcd what Patroni knows of the former data: with it, no member would
// lead with less. The settings of the cluster stay. The plan then says whether the restored data has
// taken the place of the former.
func (j *job) forget(replaced bool) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		own, err := conf.Read(ctx, h)
		if err != nil {
			return err
		}
		etcd, prefix := api.Of(j.View, h.Send), own.Namespace+"/"+own.Scope+"/"
		keys, err := etcd.List(ctx, []byte(prefix))
		if err != nil {
			return err
		}
		for _, kv := range keys {
			if err := forgetKey(ctx, etcd, kv, strings.TrimPrefix(string(kv.Key), prefix)); err != nil {
				return err
			}
		}
		if replaced {
			if err := j.remember(ctx, h); err != nil {
				return err
			}
		}
		j.plan.Replaced = replaced
		return j.plan.Write(ctx, h, j.View)
	}
	return modules.Always("what etcd has of the former data", modules.Change{Summary: "removed", Apply: apply})
}

// forgetKey removes one key of Patroni's. The settings stay, but for a pause that began after the
// members had stopped: with it, nobody would start the restored data.
func forgetKey(ctx context.Context, etcd api.Client, kv api.KeyValue, name string) error {
	switch {
	case name == "config":
		settings, paused := resumed(kv.Value)
		if !paused {
			return nil
		}
		_, err := etcd.Put(ctx, kv.Key, settings, 0)
		return err
	case strings.HasPrefix(name, "members/"):
		return nil
	}
	return etcd.Delete(ctx, kv.Key)
}
