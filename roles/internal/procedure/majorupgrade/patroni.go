package majorupgrade

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/postgres"
)

// stopNew stops a member that runs the new version.
func (j *job) stopNew(ctx context.Context) error {
	return j.applyChange(ctx, "stop Patroni and PostgreSQL", func(ctx context.Context, h modules.Host) error {
		return patronikit.StopBoth(ctx, h, j.new)
	})
}

// kitFor returns the steps on this host's Patroni while it manages one of the two versions.
func (j *job) kitFor(i postgres.Installation) patronikit.Kit { return j.upgrade.Kit(j.Target).On(i) }

// resetDCS sets the cluster's system identifier in etcd, and deletes the keys that describe the previous data: the
// leader, the members, the WAL position and the timeline history. It keeps the configuration. Patroni must be stopped
// on all members.
func (j *job) resetDCS(system string) func(context.Context, modules.Host) error {
	prefix := j.upgrade.Prefix(j.View)
	return func(ctx context.Context, h modules.Host) error {
		etcd := api.Of(j.View, h.Send)
		keys, err := etcd.List(ctx, []byte(prefix))
		if err != nil {
			return err
		}
		for _, kv := range keys {
			if key := string(kv.Key); key == prefix+"config" || key == prefix+"initialize" {
				continue
			}
			if err := etcd.Delete(ctx, kv.Key); err != nil {
				return err
			}
		}
		// The key is overwritten, never deleted: without it, a member with no data would bootstrap an empty cluster.
		_, err = etcd.Put(ctx, []byte(prefix+"initialize"), []byte(system), 0)
		return err
	}
}

// ensureSystemID calls resetDCS if etcd has a different system identifier.
func (j *job) ensureSystemID(system string) modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		kv, _, err := api.Of(j.View, r.Get).Get(ctx, []byte(j.upgrade.Prefix(j.View)+"initialize"))
		if err != nil {
			return nil, err
		}
		if string(kv.Value) == system {
			return nil, nil
		}
		return &modules.Change{Summary: system, Apply: j.resetDCS(system),
			Label: modules.Verb("set").Of("the system identifier in etcd to " + system)}, nil
	}
	return modules.Func{Name: "the system identifier in etcd", Find: find}
}

// untilPrimaryWith waits until a member with the given system identifier accepts writes.
func (j *job) untilPrimaryWith(system string) modules.Until {
	kit := j.upgrade.Kit(j.Target)
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		if patronikit.FindLeader(kit.TakeSnapshot(ctx, r), patronikit.WithSystem(system)) != "" {
			return "", nil
		}
		return "no member accepts writes: see `pgrun status`, and \"The last resort\" in docs/major-upgrade.md", nil
	}
	wait := kit.UntilCluster("the remaining version has a primary", met)
	wait.Deadline = j.Patience
	return wait
}

// startPrimary starts PostgreSQL on the leader while Patroni is paused, which keeps the unlogged tables, and then
// resumes Patroni.
func (j *job) startPrimary(ctx context.Context, i postgres.Installation) error {
	kit := j.kitFor(i)
	start := kit.StartPrimary(func(ctx context.Context, h modules.Host) error {
		if j.upgrade.Strict == 0 {
			return nil
		}
		return setStrict(ctx, h, i.Data, true)
	})
	return j.Ensure(ctx, append(kit.Start(), start, kit.SetPause(false), j.untilPrimary(i))...)
}

// strictLine is a temporary line in postgresql.auto.conf that makes commits synchronous as soon as the server starts.
// Patroni sets synchronous_standby_names only in a later HA loop.
const strictLine = "synchronous_standby_names = '*' # of pgrun, until Patroni sets it\n"

func setStrict(ctx context.Context, h modules.Host, data string, wanted bool) error {
	path := data + "/postgresql.auto.conf"
	before, err := h.ReadFile(ctx, path, 0)
	if err != nil {
		return err
	}
	text := strings.ReplaceAll(string(before), strictLine, "")
	if wanted {
		text += strictLine
	}
	return writePrivate(ctx, h, path, []byte(text))
}

// handOverStrict removes pgrun's temporary synchronous_standby_names line once Patroni has set its own value or the
// server is a replica.
func (j *job) handOverStrict(ctx context.Context, i postgres.Installation) error {
	if text, _ := j.ReadFile(ctx, i.Data+"/postgresql.auto.conf", 0); !strings.Contains(string(text), strictLine) {
		return nil
	}
	set := func(ctx context.Context, r modules.Reader) (string, error) {
		text, err := r.ReadFile(ctx, i.Data+"/postgresql.conf", 0)
		if standby, _ := modules.Lookup(ctx, r, i.Data+"/standby.signal"); standby != nil ||
			strings.Contains(string(text), "\nsynchronous_standby_names") {
			return "", nil
		}
		return "no replica is streaming yet", err
	}
	chosen := j.kitFor(i).UntilCluster("Patroni has chosen the synchronous replicas", set)
	chosen.Every, chosen.Deadline = procedure.FastPoll, j.Patience
	return j.Ensure(ctx, chosen,
		procedure.Do("switch to Patroni's synchronous_standby_names", func(ctx context.Context, h modules.Host) error {
			if err := setStrict(ctx, h, i.Data, false); err != nil {
				return err
			}
			return runAsPostgres(ctx, h, i.Bin+"/pg_ctl", "reload", "--pgdata="+i.Data)
		}))
}

// untilPrimary waits until the leader accepts writes.
func (j *job) untilPrimary(i postgres.Installation) modules.Until {
	wait := j.kitFor(i).UntilLeader("a member accepts writes", patronikit.IsPrimary)
	wait.Every, wait.Deadline = procedure.FastPoll, j.Patience
	return wait
}

// resumePoolers resumes PgBouncer, if this run paused it.
//
// Bounded: the balancers find the leader with their next health checks.
func (j *job) resumePoolers() modules.Module {
	return modules.Func{Name: "resume PgBouncer",
		Find: func(context.Context, modules.Reader) (*modules.Change, error) {
			run := j.upgrade.Run
			if run.resumePoolers == nil {
				return nil, nil
			}
			label := modules.VerbWait.Of("for PgBouncer to resume")
			return &modules.Change{Waits: true, Label: label, Apply: func(ctx context.Context, _ modules.Host) error {
				if err := run.resumePoolers(ctx); err != nil {
					j.Warn("clients of PgBouncer may have waited longer than needed: %v", err)
				}
				run.resumePoolers = nil
				return nil
			}}, nil
		}}
}
