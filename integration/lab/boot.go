package lab

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/pgrun/pgrun/integration/docker"
)

// awaitBoot waits until systemd has finished booting and a login with the lab's key works. It also reads the host's
// keys.
func (h *Host) awaitBoot(ctx context.Context, key *key) error {
	return h.pollUntilReady(ctx, key, h.checkBooted)
}

func (h *Host) pollUntilReady(ctx context.Context, key *key, ready func(context.Context, *key) error) error {
	waiting, cancel := context.WithTimeout(ctx, 3*time.Minute) // many hosts may boot at once
	defer cancel()
	var last error
	for {
		err := ready(waiting, key)
		if err == nil {
			return nil
		}
		if last == nil || waiting.Err() == nil { // an attempt that the timeout has cut short explains nothing
			last = err
		}
		if code, exited := h.readExitCode(ctx); exited {
			return fmt.Errorf("exited with code %d while it booted. Its last lines:\n%s", code, h.readLastLines(ctx))
		}
		select {
		case <-waiting.Done():
			return fmt.Errorf("not up: %w\nIts last lines:\n%s", last, h.readLastLines(ctx))
		case <-time.After(300 * time.Millisecond):
		}
	}
}

// readExitCode also sees a host that Docker restarts in a loop, between two attempts. A reboot is no exit.
func (h *Host) readExitCode(ctx context.Context) (code int, exited bool) {
	api, err := connectToDocker()
	if err != nil {
		return 0, false
	}
	found, err := api.ContainerInspect(ctx, h.Container(), client.ContainerInspectOptions{})
	if err != nil {
		return 0, false
	}
	state := found.Container.State
	if state.Restarting {
		return state.ExitCode, state.ExitCode != rebootExitCode
	}
	return state.ExitCode, state.Status == container.StateExited || state.Status == container.StateDead
}

var terminalControls = regexp.MustCompile(`\x1b(\[[0-9;?!]*[A-Za-z]|\][^\a\x1b]*(\a|\x1b\\)|[78M])|\r`)

// readConsole returns all that the host has written to its console, or why that cannot be read.
func (h *Host) readConsole(ctx context.Context) string {
	out, err := docker.Command(ctx, "logs", h.Container())
	if err != nil {
		return err.Error()
	}
	return terminalControls.ReplaceAllString(out, "")
}

func (h *Host) readLastLines(ctx context.Context) string { return docker.LastLines(h.readConsole(ctx)) }

func (h *Host) checkBooted(ctx context.Context, key *key) error {
	const script = "timeout 15 systemctl is-system-running --wait || { systemctl --failed --plain --no-legend; exit 1; }"
	if _, err := h.Exec(ctx, "sh", "-c", script); err != nil {
		return fmt.Errorf("systemd: %w", err)
	}
	return h.checkLogin(ctx, key)
}

func (h *Host) checkLogin(ctx context.Context, key *key) error {
	out, err := h.Exec(ctx, "sh", "-c", "cat /etc/ssh/ssh_host_*_key.pub")
	if err != nil {
		return err
	}
	h.keys = strings.Split(strings.TrimSpace(out), "\n")
	return h.sshHandshake(ctx, key)
}
