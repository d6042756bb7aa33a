package firewall

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
)

const (
	// rollbackAfter is how long unconfirmed rules stay in effect.
	rollbackAfter = time.Minute
	// confirmTimeout limits the connectivity check. It is shorter than rollbackAfter, so that this process, rather than
	// the timer, does the rollback and can report the reason.
	confirmTimeout = 45 * time.Second

	// rollbackUnit names the systemd timer and service that roll the rules back if this process cannot.
	rollbackUnit = "pgrun-firewall-undo"
	// rollbackPath holds the previous rules, which the timer loads.
	rollbackPath = "/run/pgrun/firewall-before.nft"
)

// loadWithRollback loads the rules in text and returns the kernel's listing of them. If confirm fails or times out, the
// previous rules are restored.
func loadWithRollback(ctx context.Context, h modules.Host, text string,
	confirm func(context.Context) error) (listed string, err error) {
	if err := rollBackLeftover(ctx, h); err != nil {
		return "", err
	}
	before, err := listTable(ctx, h)
	if err != nil {
		return "", err
	}
	// Start the timer first, so that unconfirmed rules are rolled back even if this process dies.
	if err := startRollbackTimer(ctx, h, deleteTable+before); err != nil {
		return "", err
	}
	if err := loadRules(ctx, h, text); err != nil {
		return "", errors.Join(err, stopRollbackTimer(ctx, h))
	}
	if listed, err = listTable(ctx, h); err == nil {
		bounded, cancel := context.WithTimeoutCause(ctx, confirmTimeout, fmt.Errorf("timed out after %s", confirmTimeout))
		defer cancel()
		err = confirm(bounded)
	}
	if err != nil {
		if failed := rollBackNow(context.WithoutCancel(ctx), h); failed != nil {
			return "", errors.Join(err, fmt.Errorf("the host will roll the new rules back within %s: %w", rollbackAfter, failed))
		}
		return "", fmt.Errorf("the new rules were rolled back: %w", err)
	}
	if err := stopRollbackTimer(ctx, h); err != nil {
		return "", fmt.Errorf("the host has rolled the new rules back: %w", err)
	}
	if now, err := listTable(ctx, h); err != nil || now != listed {
		return "", errors.Join(errors.New("the new rules were confirmed too late, and the host has rolled them back"), err)
	}
	return listed, nil
}

// rollBackLeftover rolls back the unconfirmed rules that a killed run left behind.
func rollBackLeftover(ctx context.Context, h modules.Host) error {
	timer, err := h.Unit(ctx, rollbackUnit+".timer")
	if err != nil || !timer.Running() {
		return err
	}
	return rollBackNow(ctx, h)
}

// startRollbackTimer saves the previous rules and starts the timer that restores them.
func startRollbackTimer(ctx context.Context, h modules.Host, before string) error {
	if err := modules.MakeMissingDir(ctx, h, "/run/pgrun"); err != nil {
		return err
	}
	if err := h.WriteFile(ctx, modules.Content{Path: rollbackPath, Data: []byte(before),
		Attributes: modules.Root(0o600)}); err != nil {
		return err
	}
	_, err := h.Exec(ctx, modules.Command{Argv: append([]string{
		"systemd-run", "--quiet", "--collect", "--unit=" + rollbackUnit, "--description=Firewall as it was before pgrun",
		"--on-active=" + strconv.Itoa(int(rollbackAfter.Seconds())), "--timer-property=AccuracySec=1s",
	}, rollbackCommand()...)})
	if err != nil {
		return fmt.Errorf("nothing was changed, since the timer that would roll the new rules back could not be started: %w",
			err)
	}
	return nil
}

// stopRollbackTimer stops the timer. It fails if the timer has already fired.
func stopRollbackTimer(ctx context.Context, h modules.Host) error {
	return h.Job(ctx, rollbackUnit+".timer", "stop")
}

// rollBackNow restores the previous rules without waiting for the rollback timer. If that fails, the timer keeps
// running.
func rollBackNow(ctx context.Context, h modules.Host) error {
	if _, err := h.Exec(ctx, modules.Command{Argv: rollbackCommand()}); err != nil {
		return fmt.Errorf("cannot restore the previous rules: %w", err)
	}
	return stopRollbackTimer(ctx, h)
}

// rollbackCommand returns the command that loads the previous rules.
func rollbackCommand() []string { return []string{"/usr/sbin/nft", "--file", rollbackPath} }

// connectivityCheck returns a function to call after the rules change. That function verifies that the controller can
// still connect to this host, and that this host can still reach the other hosts.
func (m loadStep) connectivityCheck(ctx context.Context, h modules.Host) (func(context.Context) error, error) {
	// Run both tests before any change, as a baseline. Both are needed, since the controller and the other hosts may use
	// different routes.
	bounded, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	err := m.target.Reach(bounded)
	// With --local, inbound access cannot be tested.
	alone := errors.Is(err, platform.ErrNobodyOutside)
	if err != nil && !alone {
		return nil, modules.Hint(fmt.Errorf("pgrun cannot connect to this host a second time, "+
			"so it could not confirm that the new rules let pgrun in. Nothing was changed: %w", err),
			"possible causes are an SSH key that asks for a confirmation on each use, or sshd's connection limit (MaxStartups)")
	}
	inside := m.outboundCheck(bounded, h)
	return func(ctx context.Context) error {
		if !alone {
			if err := m.target.Reach(ctx); err != nil {
				return fmt.Errorf("pgrun could not connect to this host any more: %w", err)
			}
		}
		return inside(ctx)
	}, nil
}
