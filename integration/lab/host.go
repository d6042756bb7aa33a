package lab

import (
	"context"
	_ "embed"
	"net/netip"
	"os"
	"sync"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/log"

	"github.com/pgrun/pgrun/integration/image"
	"github.com/pgrun/pgrun/integration/internal/machine"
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
	appArmor      string // a profile
	Extras
}

// prepareTemplate builds the image if need be, and prepares the machine for its hosts.
func prepareTemplate(ctx context.Context, stage, release string, extras Extras) (from hostTemplate, err error) {
	from.Extras = extras
	if from.image, err = image.Make(ctx, stage, release); err != nil {
		return from, err
	}
	if from.volume, err = image.Volume(ctx, from.image); err != nil {
		return from, err
	}
	from.appArmor = prepareKernel(ctx, from.image)
	return from, nil
}

var kernel struct {
	prepared sync.Once
	appArmor string
}

// prepareKernel returns the hosts' AppArmor profile. It only warns, since a small lab works on an unprepared kernel.
func prepareKernel(ctx context.Context, image string) string {
	kernel.prepared.Do(func() {
		err := machine.RaiseInotifyLimit(ctx, image)
		if err != nil {
			warn(err)
		}
		if kernel.appArmor, err = machine.PrepareAppArmor(ctx, image); err != nil {
			warn(err)
		}
	})
	return kernel.appArmor
}

//go:embed root.sh
var rootScript string

// initScript starts systemd, which exits unless it can write to its cgroup. Docker mounts cgroup v2 read-only.
const initScript = `[ ! -e /sys/fs/cgroup/cgroup.controllers ] || mount -o remount,bind,rw /sys/fs/cgroup
exec /lab-init`

// NoSyncVariable is the environment variable that, if set, makes fsync return at once on new hosts. A killed container
// loses no write either way, since the page cache is the machine's.
const NoSyncVariable = "PGRUN_LAB_NOSYNC"

// bootScript returns what a host runs at every boot.
func (from hostTemplate) bootScript() string {
	options := "redirect_dir=on" // lets a host rename the image's directories
	if os.Getenv(NoSyncVariable) != "" {
		options += ",volatile"
	}
	return "LAB_OVERLAY=" + options + "\n" + rootScript + from.Boot + "\nexec sh -ec \"$1\""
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
			Cmd:                []string{"sh", "-ec", from.bootScript(), "init", initScript},
			Name:               h.Container(),
			Networks:           []string{h.network()},
			Env:                from.containerEnv(),
			Tmpfs:              map[string]string{"/run": "exec", "/run/lock": "", "/tmp": "exec"},
			Labels:             map[string]string{label: h.lab, label + ".host": h.Name, label + ".address": h.Address.String()},
			Files:              from.containerFiles(key),
			ConfigModifier:     h.configureProcess,
			HostConfigModifier: func(c *container.HostConfig) { configureContainer(c, from); from.attachDevices(c, h.lab) },
			EndpointSettingsModifier: func(settings map[string]*network.EndpointSettings) {
				settings[h.network()].IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: h.Address}
			},
		},
	})
	return err
}

// configureProcess gives the host a console, without which systemd's messages would not reach docker logs.
func (h *Host) configureProcess(c *container.Config) {
	c.Hostname, c.StopSignal, c.Tty = h.Name, "SIGRTMIN+3", true
}

// configureContainer grants only what systemd and a database host need. Privileged mode would request capabilities that
// a nested container cannot get.
func configureContainer(c *container.HostConfig, from hostTemplate) {
	c.CgroupnsMode = container.CgroupnsModePrivate
	c.RestartPolicy = from.restartPolicy()
	c.CapAdd = []string{"SYS_ADMIN", "NET_ADMIN", "NET_RAW", "SYS_PTRACE", "SYS_NICE", "IPC_LOCK"}
	c.SecurityOpt = []string{"seccomp=unconfined", "apparmor=" + from.appArmor}
	c.MaskedPaths, c.ReadonlyPaths = []string{}, []string{} // what systempaths=unconfined means: sysctl is writable
	c.Mounts = append(c.Mounts,
		mount.Mount{Type: mount.TypeVolume, Source: from.volume, Target: "/image", ReadOnly: true},
		mount.Mount{Type: mount.TypeVolume, Target: "/own"})
}

// quietLogger discards testcontainers' progress output.
type quietLogger struct{}

func (quietLogger) Printf(string, ...any) {}
