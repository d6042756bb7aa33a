package lab

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
)

// Kill kills all processes of the host at once, simulating a power failure.
func (h *Host) Kill(ctx context.Context) error { return h.runDocker(ctx, "kill") }

// Start boots a killed host and waits for a login.
func (l *Lab) Start(ctx context.Context, h *Host) error {
	if err := h.runDocker(ctx, "start"); err != nil {
		return err
	}
	key, err := readKey(filepath.Join(l.Dir, "key"))
	if err != nil {
		return err
	}
	return h.awaitBoot(ctx, key)
}

// Pause freezes every process of the host.
func (h *Host) Pause(ctx context.Context) error { return h.runDocker(ctx, "pause") }

// Unpause resumes a frozen host.
func (h *Host) Unpause(ctx context.Context) error { return h.runDocker(ctx, "unpause") }

func (h *Host) runDocker(ctx context.Context, verb string) error {
	_, err := docker.Command(ctx, verb, h.Container())
	return err
}

// Cut disconnects the host from the network. After Heal, its interface has a different name (eth1).
func (h *Host) Cut(ctx context.Context) error {
	_, err := docker.Command(ctx, "network", "disconnect", h.network(), h.Container())
	return err
}

// Heal reconnects the host at the same address.
func (h *Host) Heal(ctx context.Context) error {
	_, err := docker.Command(ctx, "network", "connect", "--ip", h.Address.String(), h.network(), h.Container())
	return err
}

// Iptables changes the host's packet filter from outside, so that nothing need be installed on it.
func (h *Host) Iptables(ctx context.Context, args ...string) error {
	out, err := docker.Command(ctx, "inspect", "--format", "{{.State.Pid}} {{.Image}}", h.Container())
	if err != nil {
		return err
	}
	pid, image, _ := strings.Cut(strings.TrimSpace(out), " ")
	argv := []string{"nsenter", "--target", pid, "--net"}
	if os.Geteuid() != 0 { // a container lends the rights, which takes a second
		argv = []string{"docker", "run", "--rm", "--network=container:" + h.Container(), "--cap-add=NET_ADMIN",
			"--env=XTABLES_LOCKFILE=/dev/null", "--volume=/:/machine:ro", image, "chroot", "/machine"}
	}
	_, err = docker.Run(ctx, nil, argv[0], slices.Concat(argv[1:], []string{"iptables", "--wait"}, args)...)
	return err
}

// CutFromMirrors leaves the host no network but the lab's other hosts, and connections that this machine opens to it.
func (l *Lab) CutFromMirrors(ctx context.Context, h *Host) error {
	gateway := l.Subnet.Masked().Addr().Next().String()
	if err := h.Iptables(ctx, "-A", "OUTPUT", "-d", gateway, "-p", "tcp", "--syn", "-j", "REJECT"); err != nil {
		return err
	}
	// Docker's resolver on the loopback interface would forward queries.
	if err := h.Iptables(ctx, "-A", "OUTPUT", "-d", "127.0.0.11", "-j", "REJECT"); err != nil {
		return err
	}
	return h.Iptables(ctx, "-A", "OUTPUT", "!", "-o", "lo", "!", "-d", l.Subnet.String(), "-j", "REJECT")
}
