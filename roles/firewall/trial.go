package firewall

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// trial is how long rules are in effect that nobody has confirmed.
	trial = time.Minute
	// answer is how long their proof may take: less, so that this process takes them back
	// itself, and says why.
	answer = 45 * time.Second

	// undo is the timer that takes them back if this process cannot, and its service.
	undo = "pgrun-firewall-undo"
	// formerPath has the rules as they were before. The timer loads them.
	formerPath = "/run/pgrun/firewall-before.nft"
)

// try brings rules into effect and returns how the kernel lists them. Unless proof
// returns nil in time, the rules from before return. The timer runs from before the new
// rules are loaded until they are proven, so whatever ends this process does not keep them.
func try(ctx context.Context, h modules.Host, text string, proof func(context.Context) error) (listed string, err error) {
	if err := endFormer(ctx, h); err != nil {
		return "", err
	}
	before, err := listing(ctx, h)
	if err != nil {
		return "", err
	}
	if err := arm(ctx, h, forget+before); err != nil {
		return "", err
	}
	if err := load(ctx, h, text); err != nil {
		return "", errors.Join(err, disarm(ctx, h))
	}
	if listed, err = listing(ctx, h); err == nil {
		bounded, cancel := context.WithTimeoutCause(ctx, answer, fmt.Errorf("not within %s", answer))
		defer cancel()
		err = proof(bounded)
	}
	if err != nil {
		if failed := back(context.WithoutCancel(ctx), h); failed != nil {
			return "", errors.Join(err, fmt.Errorf("the host takes the new rules back within %s: %w", trial, failed))
		}
		return "", fmt.Errorf("the new rules were taken back: %w", err)
	}
	if err := disarm(ctx, h); err != nil {
		return "", fmt.Errorf("the host has taken the new rules back: %w", err)
	}
	if now, err := listing(ctx, h); err != nil || now != listed {
		return "", errors.Join(errors.New("the new rules were proven too late, and the host has taken them back"), err)
	}
	return listed, nil
}

// endFormer takes back what a run that was killed has left on trial.
func endFormer(ctx context.Context, h modules.Host) error {
	timer, err := h.Unit(ctx, undo+".timer")
	if err != nil || !timer.Running() {
		return err
	}
	return back(ctx, h)
}

// arm starts the timer.
func arm(ctx context.Context, h modules.Host, before string) error {
	if err := modules.MakeMissingDir(ctx, h, "/run/pgrun"); err != nil {
		return err
	}
	if err := h.WriteFile(ctx, modules.Content{Path: formerPath, Data: []byte(before), Attributes: modules.Root(0o600)}); err != nil {
		return err
	}
	_, err := h.Exec(ctx, modules.Command{Argv: append([]string{
		"systemd-run", "--quiet", "--collect", "--unit=" + undo, "--description=Firewall as it was before pgrun",
		"--on-active=" + strconv.Itoa(int(trial.Seconds())), "--timer-property=AccuracySec=1s",
	}, former()...)})
	if err != nil {
		return fmt.Errorf("nothing was changed, since nothing would take the new rules back: %w", err)
	}
	return nil
}

// disarm stops the timer. It is an error if it has fired.
func disarm(ctx context.Context, h modules.Host) error { return h.Job(ctx, undo+".timer", "stop") }

// back does what the timer would do later. The timer goes on if that fails.
func back(ctx context.Context, h modules.Host) error {
	if _, err := h.Exec(ctx, modules.Command{Argv: former()}); err != nil {
		return fmt.Errorf("load the former rules: %w", err)
	}
	return disarm(ctx, h)
}

// former is the command that loads the rules as they were before.
func former() []string { return []string{"/usr/sbin/nft", "--file", formerPath} }

// prove returns what shows that the host is neither locked nor cut off: the controller connects
// anew, and the other hosts answer as before. pgrun may come by another way than they do. It tries
// both before anything is changed too, since what does not work now proves nothing later. With
// --local nobody is outside, and what the host itself can try does not show whether others come in.
func (m loading) prove(ctx context.Context, h modules.Host) (func(context.Context) error, error) {
	bounded, cancel := context.WithTimeout(ctx, answer)
	defer cancel()
	err := m.target.Reach(bounded)
	alone := errors.Is(err, runner.ErrNobodyOutside)
	if err != nil && !alone {
		return nil, modules.Hint(fmt.Errorf("pgrun cannot connect to this host a second time, "+
			"so it could not prove that new rules let it in. Nothing was changed: %w", err),
			"a key that asks for a confirmation each time, or a limit of sshd (MaxStartups), can be the cause")
	}
	inside := m.fromInside(bounded, h)
	return func(ctx context.Context) error {
		if !alone {
			if err := m.target.Reach(ctx); err != nil {
				return fmt.Errorf("pgrun could not connect to this host any more: %w", err)
			}
		}
		return inside(ctx)
	}, nil
}
