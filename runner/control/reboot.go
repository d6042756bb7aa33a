package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// maxReconnectPause is the longest pause between two logins to a host that reboots. A booting host may reject them,
// and sshd blocks an address with more than one failed login in five seconds.
const maxReconnectPause = 6 * time.Second

// unconnectedError is an attempt to log in that has not reached sshd.
type unconnectedError interface {
	error
	Unconnected()
}

// chooseReconnectPause returns the pause after a failed attempt. sshd cannot count one that it has not seen.
func chooseReconnectPause(err error) time.Duration {
	if _, is := errors.AsType[unconnectedError](err); is {
		return time.Second
	}
	return maxReconnectPause
}

// findRebooter returns the role with that name if it is a Rebooter, or nil.
func (p *Plan) findRebooter(role string) platform.Rebooter {
	entry, known := p.options.Registry.Find(role)
	if !known {
		return nil
	}
	rebooter, _ := entry.Extended(entry.New()).(platform.Rebooter)
	return rebooter
}

func (p *Plan) canReboot(role, action string) bool {
	rebooter := p.findRebooter(role)
	return rebooter != nil && rebooter.CanReboot(action)
}

// listRebootable returns the hosts that the run may reboot.
func (p *Plan) listRebootable() (all []string) {
	for entry, hosts := range p.roleEntries() {
		if p.canReboot(entry.Role, entry.Action) {
			all = append(all, hosts...)
		}
	}
	return all
}

// addEvacuators adds the roles that must prepare for a reboot, even if no play lists them.
func (p *Plan) addEvacuators() {
	for _, host := range p.listRebootable() {
		m := p.fleet.byName[host]
		for _, entry := range p.options.Registry {
			role := p.fleet.extendedRole(m, entry.Name)
			_, evacuates := role.(runner.Evacuator)
			idle, checks := runner.ActionOf(role, platform.ActionIdle)
			if (evacuates || checks) && entry.On(m.peer) &&
				runner.WantsAction(role, idle.Name, p.fleet.roleView(m, entry.Name)) {
				p.rolesOf[host] = append(p.rolesOf[host], entry.Name)
			}
		}
	}
}

// listGuests returns the hosts of other clusters that use a host's machine.
func (p *Plan) listGuests(owner string) (guests []string) {
	for _, m := range p.fleet.members {
		if m.peer.GuestOf == owner {
			guests = append(guests, m.host.Name)
		}
	}
	return guests
}

// validateReboots refuses to reboot the controller's machine, or a shared one without its guests.
func (p *Plan) validateReboots() {
	hosts, o := p.listRebootable(), p.options
	if len(hosts) == 0 || o.ListOnly {
		return
	}
	if o.Local {
		o.Problems.Add(config.Pos{File: "--local"}, "", "this playbook reboots hosts and waits for them: run it from a "+
			"machine outside the cluster, without --local")
		return
	}
	mine := localAddresses()
	for _, host := range hosts {
		m := p.fleet.byName[host]
		if o.Inventory.Connection(m.host, &config.Problems{}).Local || slices.Contains(mine, m.peer.Address) ||
			slices.Contains(mine, m.peer.Second) {
			o.Problems.Add(m.host.Pos(), "", "%s is the machine that pgrun runs on, so its reboot would end the run: run "+
				"this playbook from another machine, or add --limit 'all,!%[1]s'", host)
		}
		for _, guest := range p.listGuests(host) {
			if len(p.rolesOf[guest]) == 0 {
				o.Problems.Add(config.Pos{File: "--limit"}, "", "a reboot of %s also interrupts its guest %s, which this run "+
					"excludes: include %[2]s, or exclude %[1]s", host, guest)
			}
		}
	}
	for _, host := range p.Hosts {
		if owner := p.fleet.byName[host].peer.GuestOf; owner != "" && !slices.Contains(hosts, owner) {
			o.Problems.Warn(config.Pos{}, "", "the machine of %s is left as it is: the run excludes its owner %s", host, owner)
		}
	}
}

// runRebootPart runs a part of a play that reboots hosts, or continues after reboots. It returns false for other parts.
func (r *run) runRebootPart(ctx context.Context, play playbooks.Play, p playPart, hosts []string) bool {
	var runCluster func(context.Context, playbooks.Play, playPart, []string) bool
	switch {
	case p.action == nil || r.plan.findRebooter(p.action.Role) == nil:
		return false
	case p.action.Name == platform.ActionRebooted:
		runCluster = r.resumeReboots
	case r.plan.canReboot(p.action.Role, p.action.Name):
		if !r.checkAllClusters(ctx, play, p, hosts) {
			r.stop()
			return true
		}
		runCluster = r.rollCluster
	default:
		return false
	}
	// Not in parallel: clusters may share machines or replicate from each other, and a bad update must reach only one.
	for _, cluster := range r.plan.clustersOf(hosts) {
		if !runCluster(ctx, play, p, r.byCluster(hosts)[cluster]) {
			r.stop()
			break
		}
	}
	return true
}

// checkAllClusters reports the refusals of later clusters before the first one is changed.
func (r *run) checkAllClusters(ctx context.Context, play playbooks.Play, p playPart, hosts []string) bool {
	if r.options.Check || len(r.plan.clustersOf(hosts)) == 1 {
		return true
	}
	due, ok := r.findCandidates(ctx, play, p, r.activeLinks(hosts), false)
	return ok && !r.reportRefusals(due, play, p)
}

// resumeReboots lets a cluster recover from what an unfinished run did last, so that the gates do not refuse it.
func (r *run) resumeReboots(ctx context.Context, play playbooks.Play, p playPart, hosts []string) bool {
	due, ok := r.findCandidates(ctx, play, p, r.activeLinks(hosts), true)
	if !ok || len(due) == 0 {
		return ok
	}
	for _, c := range due {
		if _, err := r.dispatch(ctx, c.link, play, wire.Request{Turn: p.action}); err != nil {
			return false
		}
	}
	return r.awaitRecovery(ctx, play, r.listAffected(hosts[0])) == nil
}

// listAffected returns the run's hosts that a reboot concerns: the host's cluster, and the guests of its machine.
func (r *run) listAffected(host string) []string {
	return append(r.byCluster(r.plan.Hosts)[r.plan.Cluster(host)], r.plan.listGuests(host)...)
}

// runRebootStep is the rolling step of an action that may reboot its host.
func (r *run) runRebootStep(ctx context.Context, l *link, play playbooks.Play, turn wire.Action) error {
	affected := r.listAffected(l.host)
	if missing := r.missingHosts(affected); len(missing) > 0 {
		r.refuseForMissing(l, play, playPart{action: &turn}, missing)
		return &workerFailure{&runner.Failure{Problem: advice.Problem{Kind: advice.KindRefused}}}
	}
	for _, action := range []string{platform.ActionAwaitIdle, platform.ActionIdle} {
		if err := r.runPhase(ctx, play, affected, action); err != nil {
			return err
		}
	}
	done, err := r.dispatch(ctx, l, play, wire.Request{Turn: &turn})
	if err != nil {
		return err
	}
	if done.Again {
		if err := r.followReboot(ctx, play, l.host, turn.Role); err != nil {
			return err
		}
	}
	return r.awaitRecovery(ctx, play, affected)
}

// awaitRecovery waits until the hosts' services are healthy, and a client can write through every balancer.
func (r *run) awaitRecovery(ctx context.Context, play playbooks.Play, hosts []string) error {
	if r.options.Check {
		return nil
	}
	if err := r.runPhase(ctx, play, hosts, "recovered"); err != nil {
		return err
	}
	return r.runPhase(ctx, play, hosts, "prove")
}

// runPhase runs an action of all roles that the hosts have in this run. The first failure stops the run.
func (r *run) runPhase(ctx context.Context, play playbooks.Play, hosts []string, action string) error {
	var first atomic.Pointer[error]
	r.forEach(r.activeLinks(hosts), func(l *link) {
		for _, entry := range r.options.Registry {
			if _, has := runner.ActionOf(entry.Extended(entry.New()), action); !has ||
				!slices.Contains(r.plan.rolesOf[l.host], entry.Name) {
				continue
			}
			turn := wire.Action{Role: entry.Name, Name: action}
			if _, err := r.dispatch(ctx, l, play, wire.Request{Turn: &turn}); err != nil {
				first.CompareAndSwap(nil, &err)
				r.stop()
				return
			}
		}
	})
	return valueOrZero(first.Load())
}

// followReboot replaces the workers on a machine that is about to reboot with new ones, once it is back.
func (r *run) followReboot(ctx context.Context, play playbooks.Play, host, role string) error {
	guests := r.plan.listGuests(host)
	// Workers ignore SIGTERM, so they would delay the shutdown.
	r.forEach(r.activeLinks(append([]string{host}, guests...)), (*link).shutdown)
	rebooted := wire.Action{Role: role, Name: platform.ActionRebooted}
	l, err := r.awaitBoot(runner.Event{Host: host, Play: play.Name, Role: role, Action: rebooted.Name},
		r.plan.fleet.extendedRole(r.plan.fleet.byName[host], role).(platform.Rebooter).MaxDowntime(),
		"look at its console; once it is up, run the same command again, which reboots no host twice",
		func(ctx context.Context) (*link, error) { return r.openRebooted(ctx, host, rebooted) })
	if err != nil {
		for _, lost := range append([]string{host}, guests...) {
			r.dropHost(lost, play.Name, err)
		}
		return err
	}
	r.replaceLink(l)
	if _, err := r.dispatch(ctx, l, play, wire.Request{Turn: &rebooted}); err != nil {
		return err
	}
	for _, guest := range guests {
		l, err := r.openLink(r.connecting, guest)
		if err != nil {
			r.dropHost(guest, play.Name, err)
			return err
		}
		r.replaceLink(l)
	}
	return nil
}

func (r *run) replaceLink(l *link) {
	r.mu.Lock()
	r.links[l.host] = l
	r.mu.Unlock()
	if r.isStopped() {
		l.stop()
	}
}

// awaitBoot logs in until the host has a new boot ID. It never only probes the port, which sshd would penalize.
//
// Bounded: by os.reboot_timeout; the wait for the database comes after it.
func (r *run) awaitBoot(
	progress runner.Event, timeout time.Duration, hint string, open func(context.Context) (*link, error),
) (*link, error) {
	host := progress.Host
	progress.Event, progress.Step = runner.EventStart, "the host is back"
	progress.Label = modules.VerbWait.Of("for the host to boot")
	ctx, cancel := context.WithTimeout(r.connecting, timeout)
	defer cancel()
	began, state, reported := time.Now(), "it is shutting down", ""
	for pause := maxReconnectPause; ; {
		if state != reported {
			reported = state
			progress.Why, progress.MS = fmt.Sprintf("%s; waiting up to %s", state, timeout), time.Since(began).Milliseconds()
			r.emitEvent(progress)
		}
		if modules.Pause(ctx, min(pause, timeout/5)) != nil {
			break
		}
		l, err := open(ctx)
		if err == nil {
			return l, nil
		}
		pause = chooseReconnectPause(err)
		if ctx.Err() == nil {
			state = fmt.Sprintf("%.300s", err)
		}
	}
	if err := r.connecting.Err(); err != nil {
		return nil, err
	}
	return nil, advice.KindUnreachable.Wrap(fmt.Errorf("%s is not back %s after its reboot began: %s", host, timeout,
		state)).Hint(advice.Say(hint))
}

// openRebooted starts a worker on a host, provided that the host has rebooted.
func (r *run) openRebooted(ctx context.Context, host string, rebooted wire.Action) (*link, error) {
	l, err := r.openLink(ctx, host)
	if err != nil {
		return nil, err
	}
	// What fails on a host that is shutting down does not count against it.
	discard := reporter(func(string, string, runner.Event) {})
	l.lentTo.Store(&discard)
	reply, err := l.call(ctx, r.withClusterState(host, wire.Request{Survey: &rebooted}))
	switch survey := valueOrZero(reply.Surveyed); {
	case err != nil:
	case survey.Failure != nil:
		err = &workerFailure{survey.Failure}
	case survey.Why == "":
		err = fmt.Errorf("%s has no record of its reboot", host)
	case survey.Refused != nil:
		err = fmt.Errorf("%s still has its former boot ID", host)
	default:
		l.lentTo.Store(nil)
		return l, nil
	}
	l.shutdown()
	return nil, err
}
