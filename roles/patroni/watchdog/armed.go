package watchdog

import (
	"context"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/runner"
)

func pid(number int) string { return strconv.Itoa(number) }

// Refuse refuses a required watchdog that the host cannot have, or whose absence would
// make the present leader step down. Nothing has been changed at that moment.
func (a Asked) Refuse(ctx context.Context, o *runner.Observer, leads func() bool) error {
	if a.Mode != Required {
		return nil
	}
	from, why, err := a.find(ctx, o)
	if err != nil {
		return err
	}
	if from == none {
		return runner.Refusing("patroni.watchdog is required, and %s would never lead", o.Host.Name).
			Because("%s", why).
			Next("write automatic")
	}
	u, err := o.Unit(ctx, conf.Unit)
	if err != nil || !u.Running() {
		return err
	}
	if armed, err := a.Armed(ctx, o); err != nil || armed || !leads() {
		return err
	}
	return runner.Refusing("patroni.watchdog is required, and %s leads without one", o.Host.Name).
		Because("Patroni would step down at once").
		Next("write automatic and run site.yml").
		Next("when that no longer warns of the watchdog, write required")
}

// Verify warns of a leader that has a watchdog and does not use it. patience is how long
// Patroni may take to notice a new one.
func (a Asked) Verify(ctx context.Context, t *runner.Target, patience time.Duration) error {
	if a.Mode == Off || a.Identity(ctx, t) == "" {
		return nil // Ensure has said so
	}
	armed := false
	for end := time.Now().Add(patience); ; {
		var err error
		if armed, err = a.Armed(ctx, t); err != nil {
			return err
		}
		if armed || time.Now().After(end) {
			break
		}
		if err := modules.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
	if !armed {
		t.Warn("%s leads without its watchdog: Patroni has not opened %s. Another program may use it (RuntimeWatchdogSec of systemd, for example); "+
			"`journalctl -u patroni` has Patroni's reason. It tries again when the next member leads", t.Host.Name, a.Device)
	}
	return nil
}
