package lab

import (
	"context"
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

// hostTemplate is what hosts are created from: an image, and volumes with some of its directories.
type hostTemplate struct {
	image   string
	volumes map[string]string
	Extras
}

// overlayScript mounts overlays on the image's packages and data before systemd starts. A host's changes are written to
// the local machine's file system. All hosts read the same lower files, so these are cached in memory only once.
const overlayScript = `for folder in usr var/lib; do
  mkdir -p /own/$folder /own/work/$folder
  mount -t overlay -o lowerdir=/image/$folder,upperdir=/own/$folder,workdir=/own/work/$folder $folder /$folder
done
`

// copyScript moves two small but busy directories out of Docker's image storage, which may run in user space: every
// program that starts opens files in /etc. The stamps spare the first boot an update of caches that are current.
const copyScript = `if [ ! -e /own/copied ]; then
  cp --archive --parents /etc /var/log /own
  touch /own/etc/.updated /var/.updated /own/copied
fi
for file in hostname hosts resolv.conf; do mount --bind /etc/$file /own/etc/$file; done
mount --rbind /own/etc /etc
mount --bind /own/var/log /var/log
umount /own/etc/hostname /own/etc/hosts /own/etc/resolv.conf
`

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
			Cmd:                []string{"sh", "-ec", overlayScript + copyScript + from.Boot + "\nexec /lab-init", "init"},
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
	for dir, volume := range from.volumes {
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: volume, Target: "/image" + dir,
			ReadOnly: true})
	}
	c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Target: "/own"})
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
