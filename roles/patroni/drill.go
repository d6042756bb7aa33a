package patroni

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/probe"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// drilled is what a drill has measured.
type drilled struct {
	began  time.Time
	broken string // promise, "" for none
}

// openDrill makes the table to which a drill writes.
func (r *Role) openDrill(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.Always("table pgrun_drill.written", modules.Change{Summary: "for the rows that the drill writes and counts", Apply: func(ctx context.Context, h modules.Host) error {
		_, err := h.Exec(ctx, server(t.Observer).Script(ctx, h, "postgres", probe.MakeRows, nil).Command())
		return err
	}}))
}

// drillDue leaves out what may be killed: this host writes meanwhile, and asks another to act.
func (r *Role) drillDue(ctx context.Context, o *runner.Observer) (string, error) {
	killed, err := false, error(nil)
	switch what := service.Killed(o); what {
	case service.Leader, service.Replica:
		killed, err = leading(ctx, o)
		killed = killed == (what == service.Leader)
	case service.Balancer:
		killed = o.Host.In("balancers")
	case service.Etcd:
		killed, err = leadsEtcd(ctx, o)
		if err == nil && killed && len(o.Group("postgres")) == 1 {
			err = runner.Refuse("%s leads etcd and has the only database: no other host could write meanwhile", o.Host.Name)
		}
	}
	if err != nil || killed {
		return "", err
	}
	return "it writes meanwhile", nil
}

func leadsEtcd(ctx context.Context, o *runner.Observer) (bool, error) {
	member, runs := api.PublishedBy(o.Host)
	if !runs {
		return false, nil
	}
	s, err := api.New(o.Get, member.Client).Status(ctx)
	return s.Leads(), err
}

// drill writes through the balancers, as an application does, while another host kills what the
// operator has named. It ends when all members are back.
func (r *Role) drill(ctx context.Context, t *runner.Target) error {
	what := service.Killed(t.Observer)
	promised, _ := r.promised(what)
	way := probe.Application(t.View)
	t.Plan(promised, "%s is killed as a crash would, while this host writes through %s", described(what, t.View), way.Name)

	watch := &probe.Watch{Probe: r.probe(t)}
	watch.Endpoints, watch.Rows = []probe.Endpoint{way}, &probe.Rows{}
	r.drilled = nil
	began, lost := time.Now(), 0
	if err := t.Ensure(ctx, watch.During(modules.Always("kill "+described(what, t.View), modules.Change{
		Summary: "while this host writes through " + way.Name, Deadline: r.away(what) + settle + time.Minute,
		Apply: func(ctx context.Context, h modules.Host) error { return r.kill(ctx, h, t, watch) },
	})), modules.Always("count the rows", modules.Change{Waits: true, Summary: "and drop their table", Apply: func(ctx context.Context, h modules.Host) (err error) {
		lost, err = watch.Lost(ctx, h)
		return err
	}})); err != nil || t.Check {
		if watch.Longest > 0 {
			t.Report("the drill ended too early; until then "+r.judged(what, watch.Longest), 0)
		}
		return err
	}
	r.drilled = &drilled{began: began, broken: r.broken(what, watch.Longest, lost, t.View)}
	t.Measured(fmt.Sprintf("%s; %d rows were acknowledged, and %s", r.judged(what, watch.Longest), watch.Rows.Acknowledged(), rowsLost(lost)), map[string]int64{
		"outage_ms": watch.Longest.Milliseconds(), "promised_ms": promised.Milliseconds(), "acknowledged": int64(watch.Rows.Acknowledged()), "lost": int64(lost),
	})
	return nil
}

// kill asks for the kill, and waits until everything that it took down had the time to come
// back. Writes go on meanwhile, since a cluster can stumble later too.
func (r *Role) kill(ctx context.Context, h modules.Host, t *runner.Target, watch *probe.Watch) error {
	if len(watch.Unwatched) > 0 {
		return errors.Join(runner.Refuse("nothing was killed, since clients cannot write through %s", strings.Join(watch.Unwatched, ", ")), watch.Drop(ctx, h))
	}
	if err := t.Strike(ctx); err != nil {
		return errors.Join(runner.Refuse("the drill has ended before anything was measured: %w", err), watch.Drop(ctx, h))
	}
	what := service.Killed(t.Observer)
	modules.Status(ctx, "%s is down; it starts again after %s", described(what, t.View), r.away(what))
	if err := modules.Pause(ctx, r.away(what)); err != nil {
		return err
	}
	return modules.Wait(ctx, h, r.whole(t))
}

// away is how long something is down in a drill, and a moment longer.
func (r *Role) away(what string) time.Duration {
	if what == service.Leader || what == service.Replica {
		return r.absence() + 2*time.Second
	}
	return service.Absence + 2*time.Second
}

// whole waits until all members are healthy.
func (r *Role) whole(t *runner.Target) modules.Until {
	return modules.Until{Name: "all members are healthy", Deadline: settle, Met: func(ctx context.Context, reader modules.Reader) (string, error) {
		g, snapshot := r.inspect(ctx, reader, t.View)
		return strings.Join(g.Refusals(snapshot), "; "), nil
	}}
}

func (r *Role) recovered(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, r.whole(t))
}

// described names what is killed.
func described(what string, v *runner.View) string {
	switch what {
	case service.Leader:
		return "the leader of " + v.Cluster
	case service.Replica:
		return "a replica of " + v.Cluster
	case service.Balancer:
		return "a balancer of " + v.Cluster
	}
	return "the leader of etcd"
}
