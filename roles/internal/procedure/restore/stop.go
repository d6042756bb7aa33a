package restore

import (
	"context"
	"encoding/json"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// ExplainStop returns the reason to stop a member that still runs on the old data, or "".
func ExplainStop(ctx context.Context, o *runner.Observer) (string, error) {
	plan, err := readPlan(ctx, o)
	if err != nil || plan == nil || plan.Replaced {
		return "", err
	}
	change, err := patronikit.StopPatroni(postgres.Wanted(o.View)).Check(ctx, o)
	if err != nil {
		return "", err
	}
	if change == nil {
		running, err := isServerRunning(ctx, o, postgres.Wanted(o.View).Data)
		if err != nil || !running {
			return "", err
		}
	}
	return "the restored data replaces its data", refuseOtherLeader(ctx, o, plan)
}

// refuseOtherLeader refuses to stop a member if the restoring host, plan.Host, has lost the leadership. That host must
// stop last and as the leader, since only a leader archives the newest WAL. If it has failed, the other members must
// keep running so that one can take over.
//
// Bounded: three attempts.
func refuseOtherLeader(ctx context.Context, o *runner.Observer, plan *restorestate.Plan) error {
	leader := ""
	for range 3 { // the leader may be slow to respond
		if leader = restorekit.FindLeader(ctx, o, o.View); leader != "" {
			break
		}
		if err := modules.Pause(ctx, 2*time.Second); err != nil {
			return err
		}
	}
	switch {
	case leader == plan.Host, leader == "" && (!plan.Led || plan.Halted):
		return nil
	case leader == "":
		return runner.Refusing("%s, which runs the restore, is no longer the leader", plan.Host).
			Because("no other member has taken over yet").
			Next("wait a minute, and run `pgrun status`").Next("if there is a leader by then, run restore.yml again").
			Next("or, to start all members if there is no leader, run `pgrun restore-undo.yml`")
	}
	return runner.Refusing("%s has taken over as the leader since the restore began", leader).
		Next("to continue with the copy on %s, run `pgrun switchover.yml -e to=%[1]s`", plan.Host).
		Next("then run restore.yml again").
		Next("or, if %s can no longer be the leader, run restore-undo.yml and then restore.yml again, which copies the "+
			"backup to %s", plan.Host, leader)
}

// RankStop returns this member's position in the shutdown order of a restore. Higher ranks stop later.
func RankStop(ctx context.Context, o *runner.Observer) (int, error) {
	plan, err := readPlan(ctx, o)
	switch {
	case err != nil:
		return 0, err
	case plan != nil && plan.Host == o.Host.Name:
		// This host runs the restore and is normally the leader. It stops last so that no replica takes over.
		return 2, nil
	case isFailoverCandidate(ctx, o):
		// Stay up longer than other replicas, in case the host that runs the restore is lost.
		return 1, nil
	}
	return 0, nil
}

// isFailoverCandidate reports whether Patroni is running here, may be promoted, and has all acknowledged commits.
func isFailoverCandidate(ctx context.Context, o *runner.Observer) bool {
	n, err := rest.Of(o.Host).Node(ctx, o)
	return err == nil && n.Up() && !rest.On(n.Tags["nofailover"]) && !rest.On(n.Tags["nosync"])
}

// StopMember stops Patroni and PostgreSQL on this member.
func StopMember(ctx context.Context, t *runner.Target) error {
	if err := refusePaused(ctx, t.Observer); err != nil {
		return err
	}
	plan, err := readPlan(ctx, t.Observer)
	if err != nil {
		return err
	}
	j := newJob(t, plan)
	var steps []modules.Module
	// A failover candidate first records in etcd that it is the candidate with the newest data.
	if plan != nil && recordStop(ctx, t.Observer, plan) {
		steps = append(steps, writePlan(t, plan, "this host stops next"))
	}
	// the restored data must contain all of the current data
	if plan != nil && plan.Host == t.Host.Name && plan.To.IsZero() {
		steps = append(steps, j.saveCurrentCensus())
	}
	if plan != nil && plan.Host == t.Host.Name {
		steps = append(steps, j.saveRoles())
	}
	steps = append(steps, conf.StopTimeout())
	stop := j.stopSteps()
	if plan != nil && plan.Host != t.Host.Name {
		stop[0] = patronikit.WakeLeaderDuring(t.View, wakeMember, stop[0])
	}
	return t.Ensure(ctx, append(steps, stop...)...)
}

// wakeMember is a patronikit.Waker. It reads the password on the host, since this role is not sent Patroni's section.
func wakeMember(ctx context.Context, h modules.Host, v *runner.View, name string) {
	var own struct {
		RestAPI struct{ Authentication struct{ Password string } }
	}
	text, _ := h.ReadFile(ctx, conf.Path, 0)
	_ = yaml.Unmarshal(text, &own)
	for _, p := range v.Group("postgres") {
		if p.Name == name {
			client := rest.Of(p)
			client.Password = config.NewSecret(own.RestAPI.Authentication.Password)
			_ = client.Wake(ctx, h)
		}
	}
}

// recordStop updates the restore plan before this member stops, and reports whether the plan changed.
func recordStop(ctx context.Context, o *runner.Observer, plan *restorestate.Plan) bool {
	if plan.Host != o.Host.Name {
		if !isFailoverCandidate(ctx, o) {
			return false
		}
		plan.Last = o.Host.Name
		return true
	}
	plan.Halted = true
	plan.Led = plan.Led ||
		restorekit.FindLeader(ctx, o, o.View) == o.Host.Name // the restore may have begun without a leader
	return true
}

// refusePaused refuses while Patroni is paused. A paused Patroni leaves PostgreSQL running when it stops, and would not
// start the restored data.
func refusePaused(ctx context.Context, o *runner.Observer) error {
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil || !unit.Running() {
		return err
	}
	settings, err := readPatroniKey(ctx, o, o.View, "config")
	if err != nil {
		return err
	}
	if isOn(settings, "pause") {
		return runner.Refusing("Patroni is paused").Because("a paused Patroni would leave PostgreSQL running when it stops").
			Next("find out who paused Patroni and why, and run `pgrun resume.yml`").Next("then run this again")
	}
	return nil
}

// readPatroniKey reads one of Patroni's keys from etcd, so also while no member runs. A missing key is empty.
func readPatroniKey(ctx context.Context, r modules.Reader, v *runner.View, name string) ([]byte, error) {
	own, err := conf.Read(ctx, r)
	if err != nil {
		return nil, err
	}
	kv, _, err := api.Of(v, r.Get).Get(ctx, []byte(own.Namespace+"/"+own.Scope+"/"+name))
	return kv.Value, err
}

// isOn reports whether a flag is set in Patroni's settings.
func isOn(settings []byte, key string) bool {
	var all map[string]any
	return json.Unmarshal(settings, &all) == nil && rest.On(all[key])
}

// withoutPause returns Patroni's settings without the pause flag, and reports whether the flag was set.
func withoutPause(settings []byte) (without []byte, paused bool) {
	var all map[string]json.RawMessage
	if !isOn(settings, "pause") || json.Unmarshal(settings, &all) != nil {
		return settings, false
	}
	delete(all, "pause")
	without, err := json.Marshal(all)
	return without, err == nil
}

// isServerRunning reports whether PostgreSQL is running on a data directory.
func isServerRunning(ctx context.Context, r modules.Reader, data string) (bool, error) {
	server, err := postmaster.Find(ctx, r, data)
	return server != nil, err
}

// stopSteps stop Patroni, and wait until no server is running on the member's data.
//
// Gauge: the server's shutdown.
func (j *job) stopSteps() []modules.Module {
	server := j.installationIn(j.server.Data)
	shutdown := pggauge.NewServer(server.Bin, server.Data)
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		if running, err := isServerRunning(ctx, r, server.Data); !running {
			return "", err
		}
		shutdown.Report(ctx, r)
		return newRunningRefusal(server.Data).Error(), nil
	}
	return []modules.Module{patronikit.StopPatroni(server), modules.Until{
		Name: "PostgreSQL has stopped", Deadline: patronikit.Timeout, Met: met,
	}}
}

func newRunningRefusal(data string) *advice.Problem {
	return runner.Refusing("PostgreSQL is still running on the data in %s", data).
		Next("to stop it, run as postgres: `pg_ctl stop --mode=fast --pgdata=%s`", data).
		Next("then run the same command again")
}

// refuseRunningServer refuses to move the data of a running server, which would keep writing to it.
func refuseRunningServer(ctx context.Context, r modules.Reader, data string) error {
	running, err := isServerRunning(ctx, r, data)
	if err != nil || !running {
		return err
	}
	return newRunningRefusal(data)
}
