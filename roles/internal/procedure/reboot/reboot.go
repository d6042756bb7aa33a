package reboot

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/turn"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

const (
	// assumedDowntime is the outage that a plan gives for a host that the cluster cannot do without.
	assumedDowntime = 2 * time.Minute
	// workerLock is the file that the worker locks while it runs.
	workerLock = "/run/pgrun/lock"
)

// evacuateHost writes the state first, so that a run that follows a killed one waits for the handover to settle.
//
// Bounded: it writes a small file.
func evacuateHost(ctx context.Context, t *runner.Target) error {
	if !t.Check {
		note := modules.Change{
			Label:   modules.VerbWait.Of("until the start of the reboot is recorded").Internal(),
			Summary: "in " + statePath, Waits: true, Apply: state{Began: time.Now()}.write,
		}
		if err := t.Ensure(ctx, modules.Always("record the start", note)); err != nil {
			return err
		}
	}
	return t.Evacuate(ctx)
}

func (w Work) rebootHost(ctx context.Context, t *runner.Target, why string) error {
	if err := awaitGates(ctx, t); err != nil { // an installation may have taken long, or asked for the reboot itself
		return err
	}
	if err := refuseLongOutage(ctx, t); err != nil {
		return err
	}
	if err := evacuateHost(ctx, t); err != nil {
		return err
	}
	if err := awaitGates(ctx, t); err != nil { // the other replicas must follow a new leader
		return err
	}
	if err := warnOfOutage(ctx, t); err != nil {
		return err
	}
	schedule := func(ctx context.Context, h modules.Host) error { return w.scheduleReboot(ctx, h, t.Observer) }
	reboot := modules.Change{Label: modules.Verb("reboot").Of(t.Host.Name).Because(why), Summary: why, Apply: schedule}
	if err := t.Ensure(ctx, modules.Always("reboot", reboot)); err != nil {
		return err
	}
	if t.Check {
		return announceReboot(ctx, t, why)
	}
	t.Again()
	return nil
}

// untilBackupEnds waits for a backup that has begun during the installation or the handover.
//
// Gauge: the backup's.
func untilBackupEnds() modules.Until {
	met := func(ctx context.Context, _ modules.Reader) (string, error) {
		reading, isRunning := queries.ReadBackupGauge(ctx)
		if !isRunning {
			return "", ctx.Err()
		}
		gauge.Report(ctx, reading)
		return "a reboot would interrupt the backup", nil
	}
	return modules.Until{
		Name: "no backup runs", For: "the running backup to finish",
		Met: met, Deadline: gauge.Standstill, Every: 10 * time.Second,
	}
}

// Bounded: the evacuation and untilBackupEnds wait for what grows with the data.
func awaitGates(ctx context.Context, t *runner.Target) error {
	if t.Check {
		return nil
	}
	if err := t.Ensure(ctx, untilBackupEnds()); err != nil {
		return err
	}
	end := time.Now().Add(t.Patience)
	return t.Ensure(ctx, modules.Until{Name: "the cluster can do without this host", Deadline: t.Patience + time.Minute,
		Met: func(ctx context.Context, _ modules.Reader) (string, error) {
			err := checkReboot(ctx, t.Observer)
			if err == nil {
				err = checkIdle(ctx, t.Observer)
			}
			if runner.IsRefused(err) && time.Now().Before(end) { // a refusal would end the wait
				return err.Error(), nil
			}
			return "", err
		}})
}

// refuseLongOutage holds the reboot against --max-outage. The plan lacks a reboot that the installation has asked for.
func refuseLongOutage(ctx context.Context, t *runner.Target) error {
	refusal := t.MaxOutage.RefuseExcess("the reboot of "+t.Host.Name, assumedDowntime)
	if t.Check || refusal == nil {
		return nil
	}
	reasons, err := t.ListOutages(ctx)
	if err != nil {
		return err
	}
	if len(reasons) == 0 {
		return nil
	}
	return refusal.Because("%s", strings.Join(reasons, "; "))
}

// warnOfOutage names the outage that the operator has accepted.
func warnOfOutage(ctx context.Context, t *runner.Target) error {
	risks, err := findOutage(ctx, t.Observer)
	if err != nil || t.Check && risks.Err() != nil { // in check mode, the gate has warned of it
		return err
	}
	return risks.Settle(t)
}

// checkIdle refuses while work such as a backup is running. It may have begun since the controller looked, before the
// installation and the handover.
func checkIdle(ctx context.Context, o *runner.Observer) error {
	answers, err := queries.Idle.Ask(ctx, o.Controller)
	for _, a := range answers {
		if a.Value != nil {
			return runner.Refusing("%s: %w", a.Host, a.Value)
		}
	}
	return err
}

func announceReboot(ctx context.Context, t *runner.Target, why string) error {
	reasons, err := t.ListOutages(ctx)
	if err != nil {
		return err
	}
	if len(reasons) == 0 {
		t.Plan(0, "reboot: %s", why)
		return nil
	}
	t.Plan(assumedDowntime, "reboot: %s; an outage until it is back: %s", why, strings.Join(reasons, "; "))
	return nil
}

// scheduleReboot makes the host reboot as soon as the worker has exited, so that its last replies arrive.
func (w Work) scheduleReboot(ctx context.Context, h modules.Host, o *runner.Observer) (err error) {
	s := state{Began: time.Now(), Kernel: o.Facts.Kernel}
	if s.Boot, err = procfs.ReadBootID(ctx, h); err != nil {
		return err
	}
	if s.Units, err = listRunningUnits(ctx, h, o.Host); err != nil {
		return err
	}
	if err := s.write(ctx, h); err != nil {
		return err
	}
	if err := turn.KeepThroughReboot(ctx, api.Of(o.View, h.Send), o.View, w.Timeout); err != nil {
		return errors.Join(err, abandonReboot(ctx, h, o.View))
	}
	_, err = h.Exec(ctx, modules.Command{Argv: []string{
		"systemd-run", "--quiet", "--unit=" + s.unitName(), "--description=reboot for pgrun", "--service-type=exec",
		"flock", workerLock, "systemctl", "reboot",
	}})
	if err != nil {
		return errors.Join(err, abandonReboot(ctx, h, o.View))
	}
	return nil
}

func abandonReboot(ctx context.Context, h modules.Host, v *runner.View) error {
	return errors.Join(h.Remove(ctx, statePath), turn.ReleaseAfterReboot(ctx, api.Of(v, h.Send), v))
}

func listRunningUnits(ctx context.Context, r modules.Reader, host runner.Peer) (names []string, err error) {
	for _, c := range host.Claims {
		for _, name := range c.Units {
			u, err := r.Unit(ctx, linux.UnitName(name))
			if err != nil {
				return nil, err
			}
			if u.MainPID != 0 {
				names = append(names, linux.UnitName(name))
			}
		}
	}
	return names, nil
}

// refusePending refuses while a reboot that was scheduled may still happen.
func (w Work) refusePending(ctx context.Context, o *runner.Observer) error {
	s, err := readState(ctx, o)
	if err != nil {
		return err
	}
	if s.Boot == "" || s.hasRebooted() {
		return nil
	}
	u, err := o.Unit(ctx, s.unitName())
	if err != nil {
		return err
	}
	if u.ActiveState == "failed" || time.Since(s.Began) > w.Timeout {
		return nil
	}
	return runner.Refusing("%s is shutting down", o.Host.Name).Next("run the same command again when it is back")
}

// finishReboot waits for the host's services, and releases the maintenance lock.
//
// Bounded: it writes a small file.
func (w Work) finishReboot(ctx context.Context, t *runner.Target) error {
	if err := w.refusePending(ctx, t.Observer); err != nil {
		return err
	}
	s, err := readState(ctx, t)
	switch {
	case err != nil:
		return err
	case s.Boot == "":
		return nil
	case !s.hasRebooted():
		return t.Ensure(ctx, failReboot(t.View, s))
	case s.Back || t.Check:
		t.Warn("this continues an unfinished run, which rebooted %s at %s", t.Host.Name, s.Began.UTC().Format(time.RFC3339))
		return nil
	}
	// The lock is released even if a service stays down: its repair may need the lock.
	if err := errors.Join(t.Ensure(ctx, w.awaitUnits(s)), t.Ensure(ctx, releaseLock(t))); err != nil {
		return err
	}
	done := "rebooted"
	if s.Kernel != t.Facts.Kernel {
		done += ", kernel " + s.Kernel + " -> " + t.Facts.Kernel
	}
	t.ReportValues(done, 0, runner.Values{Fields: values.Fields{"kernel": t.Facts.Kernel, "former_kernel": s.Kernel}})
	s.Back = true
	return t.Ensure(ctx, modules.Always("record the reboot",
		modules.Change{
			Label:   modules.VerbWait.Of("until the reboot is recorded").Internal(),
			Summary: "new boot ID " + s.currentBoot, Waits: true, Apply: s.write,
		}))
}

func failReboot(v *runner.View, s state) modules.Module {
	return modules.Always("reboot", modules.Change{
		Label:   modules.Verb("reboot").Of(v.Host.Name),
		Summary: "it did not happen",
		Apply: func(ctx context.Context, h modules.Host) error {
			if err := abandonReboot(ctx, h, v); err != nil {
				return err
			}
			return modules.Hint(journald.WithQuote(ctx, h, s.unitName(), fmt.Errorf("%s did not reboot", v.Host.Name)),
				"to see what blocks a reboot, run `systemd-inhibit --list` on %s; end that process, then run this again",
				v.Host.Name)
		},
	})
}

// Bounded: Patroni's unit is active before PostgreSQL has recovered, for which the action "recovered" waits.
func (w Work) awaitUnits(s state) modules.Module {
	return modules.Until{Name: "the services have started", Deadline: w.Timeout,
		Met: func(ctx context.Context, r modules.Reader) (string, error) {
			boot, err := r.Unit(ctx, "multi-user.target")
			if err != nil {
				return "", err
			}
			for _, name := range s.Units {
				switch u, err := r.Unit(ctx, name); {
				case err != nil:
					return "", err
				case !u.Running() && boot.ActiveState == "active":
					down := fmt.Errorf("%s is %s after the reboot", name, u.ActiveState)
					return "", modules.Hopeless(modules.Hint(journald.WithQuote(ctx, r, name, down),
						"to start it, run `pgrun site.yml`"))
				case u.ActiveState != "active":
					return name + " is " + u.ActiveState, nil
				}
			}
			return "", nil
		}}
}

// releaseLock retries, since etcd may just be starting on this host.
//
// Bounded: it deletes one key.
func releaseLock(t *runner.Target) modules.Module {
	const name = "release the maintenance lock"
	return modules.Always(name, modules.Change{
		Label:   modules.VerbWait.Of("until the maintenance lock is released").Internal(),
		Summary: "the host is back", Waits: true,
		Apply: func(ctx context.Context, h modules.Host) error {
			return modules.Wait(ctx, h, modules.Until{Name: name, For: "etcd to release the lock", Deadline: t.Patience,
				Met: func(ctx context.Context, _ modules.Reader) (string, error) {
					return "", turn.ReleaseAfterReboot(ctx, api.Of(t.View, h.Send), t.View)
				}})
		},
	})
}
