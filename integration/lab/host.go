package lab

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/pgrun/pgrun/integration/docker"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/log"
)

// Host is one machine of a lab.
type Host struct {
	Name    string
	Address netip.Addr
	lab     string
	keys    []string // its public host keys, as known_hosts has them
	id      string   // tells it from hosts of the same name
}

// Container is the name that docker knows the host by.
func (h *Host) Container() string { return "pgrun-" + h.lab + "-" + h.Name + h.id }

// system is what hosts are made of: an image, and volumes with some of its folders.
type system struct {
	image   string
	volumes map[string]string
	Extras
}

// ownFolders gives a host the image's packages and data below its own changes to them, which land on the machine's file system. All
// hosts read the same files, so they are in memory once. Then systemd takes over.
const ownFolders = `for folder in usr var/lib; do
  mkdir -p /own/$folder /own/work/$folder
  mount -t overlay -o lowerdir=/image/$folder,upperdir=/own/$folder,workdir=/own/work/$folder $folder /$folder
done
`

// boot creates the container, starts it and waits for a login.
func (h *Host) boot(ctx context.Context, from system, key *key) error {
	if err := h.create(ctx, from, key); err != nil {
		return err
	}
	return h.await(ctx, key)
}

func (h *Host) create(ctx context.Context, from system, key *key) error {
	// The reaper is an image from a registry, which a lab must not need; labels do its work.
	log.SetDefault(quiet{})
	if err := os.Setenv("TESTCONTAINERS_RYUK_DISABLED", "true"); err != nil {
		return err
	}
	_, err := testcontainers.GenericContainer(ctx, testcontainers.GenericContainerRequest{
		Started: true,
		Logger:  quiet{},
		ContainerRequest: testcontainers.ContainerRequest{
			Image:              from.image,
			Cmd:                []string{"sh", "-ec", ownFolders + from.Boot + "\nexec /lab-init", "init"},
			Name:               h.Container(),
			Networks:           []string{networkName(h.lab)},
			Env:                from.environment(),
			Tmpfs:              map[string]string{"/run": "exec", "/run/lock": "", "/tmp": "exec"},
			Labels:             map[string]string{label: h.lab, label + ".host": h.Name, label + ".address": h.Address.String()},
			Files:              from.files(key),
			ConfigModifier:     func(c *container.Config) { c.Hostname, c.StopSignal = h.Name, "SIGRTMIN+3" },
			HostConfigModifier: func(c *container.HostConfig) { machine(c, from); from.attach(c, h.lab) },
			EndpointSettingsModifier: func(settings map[string]*network.EndpointSettings) {
				settings[networkName(h.lab)].IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: h.Address}
			},
		},
	})
	return err
}

// machine gives a container what systemd and a database host need, and no more: privileged asks for capabilities that
// a nested container is refused.
func machine(c *container.HostConfig, from system) {
	c.CgroupnsMode = container.CgroupnsModePrivate
	c.CapAdd = []string{"SYS_ADMIN", "NET_ADMIN", "NET_RAW", "SYS_PTRACE", "SYS_NICE", "IPC_LOCK"}
	c.SecurityOpt = []string{"seccomp=unconfined", "apparmor=unconfined"}
	c.MaskedPaths, c.ReadonlyPaths = []string{}, []string{} // what systempaths=unconfined means: sysctl is writable
	for folder, volume := range from.volumes {
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: volume, Target: "/image" + folder, ReadOnly: true})
	}
	c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Target: "/own"})
}

// await returns when systemd has settled and a login with the lab's key works. It learns the host's keys on the way.
func (h *Host) await(ctx context.Context, key *key) error { return until(ctx, key, h.ready) }

func until(ctx context.Context, key *key, ready func(context.Context, *key) error) error {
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

func (h *Host) ready(ctx context.Context, key *key) error {
	if out, err := h.Exec(ctx, "systemctl", "is-system-running"); err != nil {
		return fmt.Errorf("systemd: %s: %w", strings.TrimSpace(out), err)
	}
	return h.login(ctx, key)
}

func (h *Host) login(ctx context.Context, key *key) error {
	out, err := h.Exec(ctx, "sh", "-c", "cat /etc/ssh/ssh_host_*_key.pub")
	if err != nil {
		return err
	}
	h.keys = strings.Split(strings.TrimSpace(out), "\n")
	return h.handshake(ctx, key)
}

// Exec runs a command as root, past sshd, and returns what it printed on stdout: for what a test asserts.
func (h *Host) Exec(ctx context.Context, argv ...string) (string, error) {
	return docker.Command(ctx, append([]string{"exec", h.Container()}, argv...)...)
}

// Feed is Exec with something on stdin.
func (h *Host) Feed(ctx context.Context, stdin io.Reader, argv ...string) (string, error) {
	return docker.Run(ctx, stdin, "docker", append([]string{"exec", "--interactive", h.Container()}, argv...)...)
}

// quiet swallows testcontainers' progress.
type quiet struct{}

func (quiet) Printf(string, ...any) {}
