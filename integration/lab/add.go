package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/pgrun/pgrun/integration/docker"
	"github.com/testcontainers/testcontainers-go"
)

// Extras are optional additions to a host.
type Extras struct {
	Stage   string            // of the Dockerfile
	Files   map[string]string // created before the first boot, by path
	Env     map[string]string // environment for Exec
	Boot    string            // shell commands before systemd starts, at every boot; $1 is the script that follows
	Disk    string            // name of a volume at /disk, which lasts as long as the lab
	Shared  string            // instead of Disk: a directory of the local machine, read-only at /disk
	Devices []string          // devices of the local machine to pass through
	Reboots bool              // the host comes back after a reboot by itself; otherwise it waits for PowerOn
}

// A container's systemd exits with 0 after a reboot as after a power-off. With this drop-in a reboot exits with 133,
// as under systemd-nspawn, so Docker's policy on-failure starts the host again. No policy applies after docker kill.
const (
	rebootDropInPath = "/etc/systemd/system/systemd-reboot.service.d/lab.conf"
	rebootDropIn     = "[Unit]\nSuccessAction=exit-force\nSuccessActionExitStatus=133\n"
	rebootExitCode   = 133
)

func (e Extras) restartPolicy() container.RestartPolicy {
	if e.Reboots {
		return container.RestartPolicy{Name: container.RestartPolicyOnFailure}
	}
	return container.RestartPolicy{}
}

func (e Extras) containerEnv() map[string]string {
	env := map[string]string{"container": "docker"}
	maps.Copy(env, e.Env)
	return env
}

func (e Extras) containerFiles(key *key) []testcontainers.ContainerFile {
	var files []testcontainers.ContainerFile
	texts := map[string]string{"/home/admin/.ssh/authorized_keys": string(key.authorized)}
	if e.Reboots {
		texts[rebootDropInPath] = rebootDropIn
	}
	maps.Copy(texts, e.Files)
	for path, text := range texts {
		files = append(files, testcontainers.ContainerFile{ // root.sh puts them in place
			Reader: strings.NewReader(text), ContainerFilePath: "/lab-files" + path, FileMode: 0o644,
		})
	}
	return files
}

func (e Extras) attachDevices(c *container.HostConfig, lab string) {
	for _, path := range e.Devices {
		c.Devices = append(c.Devices,
			container.DeviceMapping{PathOnHost: path, PathInContainer: path, CgroupPermissions: "rw"})
	}
	if e.Shared != "" {
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeBind, Source: e.Shared, Target: "/disk", ReadOnly: true})
	}
	if e.Disk != "" {
		c.Mounts = append(c.Mounts, mount.Mount{
			Type: mount.TypeVolume, Source: "pgrun-" + lab + "-" + e.Disk, Target: "/disk",
			VolumeOptions: &mount.VolumeOptions{Labels: map[string]string{label: lab}},
		})
	}
}

// Add boots another host, which may reuse the name of an existing one. It returns as soon as a login works, possibly
// long before the boot finishes. Down removes the host, but Hosts does not list it.
func (l *Lab) Add(ctx context.Context, name string, address netip.Addr, extras Extras) (*Host, error) {
	from, err := prepareTemplate(ctx, extras.Stage, l.Release, extras)
	if err != nil {
		return nil, err
	}
	key, err := readKey(filepath.Join(l.Dir, "key"))
	if err != nil {
		return nil, err
	}
	h := &Host{Name: name, Address: address, lab: l.Name, id: fmt.Sprintf("-%d", address.As4()[3])}
	if err := h.create(ctx, from, key); err != nil {
		return nil, err
	}
	if err := h.pollUntilReady(ctx, key, h.checkLogin); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return h, l.addKnownHost(h)
}

// AddClients boots a host for application clients. The host is in no inventory, and its traffic bypasses any router.
func (l *Lab) AddClients(ctx context.Context) (*Host, error) {
	const clientsIndex = 239 // beyond any lab's hosts
	return l.Add(ctx, "clients", hostAddress(l.Subnet, clientsIndex), Extras{Stage: "clients"})
}

// addKnownHost adds a host's keys to known_hosts.
func (l *Lab) addKnownHost(h *Host) error {
	f, err := os.OpenFile(filepath.Join(l.Dir, "known_hosts"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(h.knownHosts())
	return errors.Join(err, f.Close())
}

// PowerOn boots a killed host without waiting for it.
func (h *Host) PowerOn(ctx context.Context) error { return h.runDocker(ctx, "start") }

// Remove deletes a host permanently. Only its Disk is kept.
func (h *Host) Remove(ctx context.Context) error {
	_, err := docker.Command(ctx, "rm", "--force", "--volumes", h.Container())
	return err
}
