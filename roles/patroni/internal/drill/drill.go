// Package drill kills a part of the cluster while a client writes, and compares the outage with the promise.
package drill

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/probe"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/patroni/watchdog"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// Drill is what a drill needs of the section patroni.
type Drill struct {
	member.Member
	Watchdog watchdog.Asked
	// Unused refuses while the loss of this host's server would end a long transaction or a slot.
	Unused func(context.Context, *runner.Observer) error
	Result *Result
}

// Result is what this host has measured. It lasts from one action to the next.
type Result struct {
	began  time.Time // zero if it has measured nothing
	broken string    // promise, "" for none
}

// Actions returns the steps of a drill.
func (d Drill) Actions() []runner.Action {
	takes := service.DrillVariables()
	return []runner.Action{
		{Name: "open-drill", Takes: takes, Due: leaderOnly, Do: d.openDrill},
		{Name: "drill", Takes: takes, OneByOne: true, Once: true, Due: drillDue, Gate: d.Healthy,
			Settle: member.Settle, Do: d.drill},
		{Name: "close-drill", Takes: takes, Do: d.closeDrill},
		{Name: runner.ActionStrike, Takes: takes, Due: strikeDue, Rank: strikeRank, Early: d.Unused, Do: d.strike},
	}
}

// absence is how long a member is kept down: a replica must have taken over by then.
func (d Drill) absence() time.Duration {
	return time.Duration(d.Timing.TTL)*time.Second + d.Timing.Loops(2)
}

// openDrill makes the table to which a drill writes.
func (d Drill) openDrill(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.Always("table pgrun_drill.written",
		modules.Change{Summary: "for the rows that the drill writes and counts",
			Apply: func(ctx context.Context, h modules.Host) error {
				_, err := h.Exec(ctx, member.Server(t.View).Script(ctx, h, "postgres", probe.MakeRows, nil).Command())
				return err
			}}))
}

// drillDue leaves out what may be killed: this host writes meanwhile, and asks another to act.
func drillDue(ctx context.Context, o *runner.Observer) (string, error) {
	killed, err := false, error(nil)
	switch what := service.Killed(o); what {
	case service.Leader, service.Replica:
		killed, err = member.HoldsLock(ctx, o)
		killed = killed == (what == service.Leader)
	case service.Balancer:
		killed = o.Host.In("balancers")
	case service.Etcd:
		killed, err = leadsEtcd(ctx, o)
		if err == nil && killed && len(o.Group("postgres")) == 1 {
			err = runner.Refusing("%s leads etcd and has the only database", o.Host.Name).
				Because("no other host could write meanwhile")
		}
	}
	if err != nil || killed {
		return "", err
	}
	return "it writes meanwhile", nil
}

func leadsEtcd(ctx context.Context, o *runner.Observer) (bool, error) {
	known, runs := api.PublishedBy(o.Host)
	if !runs {
		return false, nil
	}
	s, err := api.New(o.Get, known.Client).Status(ctx)
	return s.Leads(), err
}

// drill writes through the balancers, as an application does, while another host kills what the
// operator has named. It ends when all members are back.
func (d Drill) drill(ctx context.Context, t *runner.Target) error {
	what := service.Killed(t.Observer)
	promised, _ := d.promised(what)
	way := probe.Application(t.View)
	t.Plan(promised, "%s is killed as a crash would, while this host writes through %s", described(what, t.View), way.Name)

	watch := &probe.Watch{Probe: d.Probe(t)}
	watch.Endpoints, watch.Rows = []probe.Endpoint{way}, &probe.Rows{}
	*d.Result = Result{}
	began, lost := time.Now(), 0
	if err := t.Ensure(ctx, watch.During(modules.Always("kill "+described(what, t.View), modules.Change{
		Summary: "while this host writes through " + way.Name, Deadline: d.away(what) + member.Settle + time.Minute,
		Apply: func(ctx context.Context, h modules.Host) error { return d.kill(ctx, h, t, watch) },
	})), modules.Always("count the rows", modules.Change{Waits: true, Summary: "and drop their table",
		Apply: func(ctx context.Context, h modules.Host) (err error) {
			lost, err = watch.Lost(ctx, h)
			return err
		}})); err != nil || t.Check {
		if watch.Longest > 0 {
			t.Report("the drill ended too early; until then "+d.judged(what, watch.Longest), 0)
		}
		return err
	}
	*d.Result = Result{began: began, broken: d.broken(what, watch.Longest, lost, t.View)}
	t.Measured(fmt.Sprintf("%s; %d rows were acknowledged, and %s", d.judged(what, watch.Longest),
		watch.Rows.Acknowledged(), rowsLost(lost)), map[string]int64{
		"outage_ms": watch.Longest.Milliseconds(), "promised_ms": promised.Milliseconds(),
		"acknowledged": int64(watch.Rows.Acknowledged()), "lost": int64(lost),
	})
	return nil
}

// kill asks for the kill, and waits until everything that it took down had the time to come
// back. Writes go on meanwhile, since a cluster can stumble later too.
func (d Drill) kill(ctx context.Context, h modules.Host, t *runner.Target, watch *probe.Watch) error {
	if len(watch.Unwatched) > 0 {
		return errors.Join(runner.Refuse("nothing was killed, since clients cannot write through %s",
			strings.Join(watch.Unwatched, ", ")), watch.Drop(ctx, h))
	}
	if err := t.Strike(ctx); err != nil {
		return errors.Join(runner.Refuse("the drill has ended before anything was measured: %w", err), watch.Drop(ctx, h))
	}
	what := service.Killed(t.Observer)
	modules.Status(ctx, "%s is down; it starts again after %s", described(what, t.View), d.away(what))
	if err := modules.Pause(ctx, d.away(what)); err != nil {
		return err
	}
	return modules.Wait(ctx, h, d.Whole(t))
}

// away is how long something is down in a drill, and a moment longer.
func (d Drill) away(what string) time.Duration {
	if what == service.Leader || what == service.Replica {
		return d.absence() + 2*time.Second
	}
	return service.Absence + 2*time.Second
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

// leaderOnly is the Due of what only the leader does.
func leaderOnly(ctx context.Context, o *runner.Observer) (string, error) {
	is, err := member.HoldsLock(ctx, o)
	if err != nil || !is {
		return "", err
	}
	return "it leads", nil
}

func strikeDue(ctx context.Context, o *runner.Observer) (string, error) {
	what := service.Killed(o)
	if what != service.Leader && what != service.Replica {
		return "", nil
	}
	is, err := member.HoldsLock(ctx, o)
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
func (d Drill) strike(ctx context.Context, t *runner.Target) error {
	armed, err := d.Watchdog.Armed(ctx, t)
	if err != nil {
		return err
	}
	crash := service.Crash("Patroni and PostgreSQL", conf.Unit, d.absence())
	if err := t.Ensure(ctx, crash); err != nil || !armed || t.Check {
		return err
	}
	return t.Ensure(ctx, modules.Always("turn the watchdog off",
		modules.Change{Summary: "nobody answers it", Apply: func(ctx context.Context, h modules.Host) error {
			// This letter says that the end of the program is no failure.
			if _, err := h.Exec(ctx, modules.Command{Argv: []string{"tee", d.Watchdog.Device}, Stdin: []byte("V")}); err != nil {
				return fmt.Errorf("the host may restart within %d s: %w", d.Timing.TTL, err)
			}
			return nil
		}}))
}

// How long clients may be unable to write when something else than the leader is lost.
const (
	// balancerPromise is how long another balancer may take to get the shared address, or
	// systemd to start the only one.
	balancerPromise = 10 * time.Second
	// etcdPromise is for an election in etcd. Patroni's leader goes on meanwhile.
	etcdPromise = 5 * time.Second
)

// promised returns how long clients may be unable to write, and by what.
func (d Drill) promised(what string) (time.Duration, string) {
	switch what {
	case service.Balancer:
		return balancerPromise, "when a balancer is lost"
	case service.Etcd:
		return etcdPromise, "when etcd elects another leader"
	}
	return d.Timing.Failover(), "by patroni.rto: " + d.Timing.RTO
}

// judged says how long clients could not write, beside what is promised.
func (d Drill) judged(what string, outage time.Duration) string {
	promised, by := d.promised(what)
	return fmt.Sprintf("clients could not write for %s (the promise is at most %s, %s)", shortly(outage),
		seconds(promised), by)
}

// broken says which promise did not hold. Without a standby that confirms commits, the loss of
// a leader may cost the last of them.
func (d Drill) broken(what string, outage time.Duration, lost int, v *runner.View) string {
	var list []string
	if promised, _ := d.promised(what); outage > promised {
		list = append(list, d.judged(what, outage))
	}
	if lost > 0 && (what != service.Leader || d.Gate(v).Synchronous) {
		list = append(list, fmt.Sprintf("%d acknowledged rows are lost", lost))
	}
	return strings.Join(list, "; ")
}

// closeDrill says whether the promise held, when everything is back.
func (d Drill) closeDrill(_ context.Context, t *runner.Target) error {
	switch {
	case d.Result.began.IsZero():
		return nil
	case d.Result.broken != "":
		return modules.Hint(fmt.Errorf("the promise did not hold: %s", d.Result.broken),
			"`journalctl -u patroni` on the members has what took so long")
	}
	back := time.Since(d.Result.began)
	t.Measured("everything is back and well, "+shortly(back)+" after the drill began",
		map[string]int64{"back_ms": back.Milliseconds()})
	return nil
}

func rowsLost(n int) string {
	switch n {
	case 0:
		return "none of them is lost"
	case 1:
		return "1 of them is lost"
	}
	return fmt.Sprintf("%d of them are lost", n)
}

// seconds writes a time that somebody has chosen.
func seconds(d time.Duration) string { return fmt.Sprintf("%g s", d.Seconds()) }

func shortly(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
