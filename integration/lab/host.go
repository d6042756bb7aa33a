package lab

import (
	"context"
	_ "embed"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/log"
)

// Host is one machine of a lab.
type Host struct {
	Name    string
	Address netip.Addr
	lab     string
	keys    []string // public host keys, in known_hosts format
	id      string   // distinguishes hosts of the same name
}

// Container returns the name of the host's Docker container.
func (h *Host) Container() string { return "pgrun-" + h.lab + "-" + h.Name + h.id }

// hostTemplate is what hosts are created from: an image, and a volume with its files.
type hostTemplate struct {
	image, volume string
	Extras
}

//go:embed root.sh
var rootScript string

// NoSyncVariable is the environment variable that, if set, makes fsync return at once on new hosts. A killed container
// loses no write either way, since the page cache is the machine's.
const NoSyncVariable = "PGRUN_LAB_NOSYNC"

// bootScript returns what a host runs at every boot.
func (from hostTemplate) bootScript() string {
	options := "redirect_dir=on" // lets a host rename the image's directories
	if os.Getenv(NoSyncVariable) != "" {
		options += ",volatile"
	}
	return "LAB_OVERLAY=" + options + "\n" + rootScript + from.Boot + "\nexec /lab-init"
}

// boot creates the container, starts it and waits for a login.
func (h *Host) boot(ctx context.Context, from hostTemplate, key *key) error {
	if err := h.create(ctx, from, key); err != nil {
		return err
	}
	return h.awaitBoot(ctx, key)
}

func (h *Host) create(ctx context.Context, from hostTemplate, key *key) error {
	// testcontainers' reaper needs an image from a registry, which a lab must not depend on. Cleanup uses labels instead.
	log.SetDefault(quietLogger{})
	if err := os.Setenv("TESTCONTAINERS_RYUK_DISABLED", "true"); err != nil {
		return err
	}
	_, err := testcontainers.GenericContainer(ctx, testcontainers.GenericContainerRequest{
		Started: true,
		Logger:  quietLogger{},
		ContainerRequest: testcontainers.ContainerRequest{
			Image:              from.image,
			Cmd:                []string{"sh", "-ec", from.bootScript(), "init"},
			Name:               h.Container(),
			Networks:           []string{networkName(h.lab)},
			Env:                from.containerEnv(),
			Tmpfs:              map[string]string{"/run": "exec", "/run/lock": "", "/tmp": "exec"},
			Labels:             map[string]string{label: h.lab, label + ".host": h.Name, label + ".address": h.Address.String()},
			Files:              from.containerFiles(key),
			ConfigModifier:     func(c *container.Config) { c.Hostname, c.StopSignal = h.Name, "SIGRTMIN+3" },
			HostConfigModifier: func(c *container.HostConfig) { configureContainer(c, from); from.attachDevices(c, h.lab) },
			EndpointSettingsModifier: func(settings map[string]*network.EndpointSettings) {
				settings[networkName(h.lab)].IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: h.Address}
			},
		},
	})
	return err
}

// configureContainer grants only what systemd and a database host need. Privileged mode would request capabilities that
// a nested container cannot get.
func configureContainer(c *container.HostConfig, from hostTemplate) {
	c.CgroupnsMode = container.CgroupnsModePrivate
	c.RestartPolicy = from.restartPolicy()
	c.CapAdd = []string{"SYS_ADMIN", "NET_ADMIN", "NET_RAW", "SYS_PTRACE", "SYS_NICE", "IPC_LOCK"}
	c.SecurityOpt = []string{"seccomp=unconfined", "apparmor=unconfined"}
	c.MaskedPaths, c.ReadonlyPaths = []string{}, []string{} // what systempaths=unconfined means: sysctl is writable
	c.Mounts = append(c.Mounts,
		mount.Mount{Type: mount.TypeVolume, Source: from.volume, Target: "/image", ReadOnly: true},
		mount.Mount{Type: mount.TypeVolume, Target: "/own"})
}

// awaitBoot waits until systemd has finished booting and a login with the lab's key works. It also reads the host's
// keys.
func (h *Host) awaitBoot(ctx context.Context, key *key) error {
	return pollUntilReady(ctx, key, h.checkBooted)
}

func pollUntilReady(ctx context.Context, key *key, ready func(context.Context, *key) error) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute) // many hosts may boot at once
	defer cancel()
	var last error
	for {
		if last = ready(ctx, key); last == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not up: %w", last)
		case <-time.After(300 * time.Millisecond):
		}
	}
}

func (h *Host) checkBooted(ctx context.Context, key *key) error {
	if out, err := h.Exec(ctx, "timeout", "15", "systemctl", "is-system-running", "--wait"); err != nil {
		return fmt.Errorf("systemd: %s: %w", strings.TrimSpace(out), err)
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

// quietLogger discards testcontainers' progress output.
type quietLogger struct{}

func (quietLogger) Printf(string, ...any) {}
