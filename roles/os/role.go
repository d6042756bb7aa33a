// Package os prepares a host's operating system for a database cluster: host names, kernel settings, limits, and a
// guard against automatic restarts.
package os

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/host/mounts"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Name is the name of the role in the registry.
const Name = "os"

// Role is the section os.
type Role struct {
	// Keeps the names of the cluster's hosts in a marked block of /etc/hosts, for operators and logs; pgrun itself uses
	// addresses. The rest of the file is not changed.
	HostsFile bool `yaml:"hosts_file"`
	// Sets the host's name to its name in the inventory. This is off by default,
	// since the cloud or another tool often sets the name.
	Hostname bool `yaml:"hostname"`
	// Kernel settings that extend or override pgrun's own. An empty value leaves that setting alone.
	Sysctl map[string]string `yaml:"sysctl"`
	// Whether hosts of the group postgres use transparent huge pages: `never`, `madvise`, or `leave` (do not change the
	// setting). The default is `never`, since compacting memory for huge pages stalls a database for milliseconds to
	// seconds.
	TransparentHugePages string `yaml:"transparent_huge_pages"`
	// The limit of open files in login sessions of the user postgres, for
	// maintenance by hand. The services have limits of their own.
	OpenFiles int `yaml:"open_files"`
	// Keeps unattended-upgrades and needrestart away from the cluster's services, so that they are not upgraded or
	// restarted automatically. An unplanned restart of Patroni, etcd or PostgreSQL causes a failover. Use
	// rolling-upgrade.yml to install security updates of these packages. On balancers, needrestart also leaves
	// systemd-networkd alone. Backups, restores and pgrun's other jobs are not restarted either.
	RestartGuard bool `yaml:"restart_guard"`
	// The host's NTP servers, as names or addresses. pgrun configures the installed time daemon, systemd-timesyncd or
	// chrony, and installs chrony if there is none. By default pgrun changes nothing, and warns if the clock is not
	// synchronised. Hosts without internet access cannot reach the distribution's servers, so list your own.
	TimeServers []string `yaml:"time_servers"`
	// How long reboot.yml and system-upgrade.yml wait for a host to shut down, boot and accept a login. After that the run
	// stops, and the host loses the maintenance lock. The default allows for the self-test of a large server.
	RebootTimeout time.Duration `yaml:"reboot_timeout"`
	// Public keys that may log in as ssh_user, as lines of authorized_keys. pgrun marks them in that file, also those that
	// were there before, and removes a marked key that is no longer listed. Other keys stay. The list cannot be empty, and
	// without it pgrun leaves the file alone.
	SSHKeys []string `yaml:"ssh_keys"`
	// The existing local user who gets ssh_keys. The default is the user of Debian's cloud images. If you change it, the
	// former user keeps the keys.
	SSHUser string `yaml:"ssh_user"`
}

// New returns the role with its default settings.
func New() runner.Role {
	return &Role{HostsFile: true, TransparentHugePages: "never", OpenFiles: 65536, RestartGuard: true,
		RebootTimeout: 15 * time.Minute, SSHUser: "admin"}
}

// BaseRole makes the built-in playbooks run the role even if the inventory does not configure it.
func (*Role) BaseRole() {}

// Validate reports invalid settings.
func (r *Role) Validate(v *runner.View) {
	if !slices.Contains([]string{"never", "madvise", "leave"}, r.TransparentHugePages) {
		v.Problem("transparent_huge_pages", "%q is not a choice: use \"never\", \"madvise\" or \"leave\"",
			r.TransparentHugePages)
	}
	if r.OpenFiles < 1024 {
		v.Problem("open_files", "%d is below 1024, the default limit on Linux", r.OpenFiles)
	}
	r.validateSysctl(v)
	r.validateClock(v)
	r.validateRebootTimeout(v)
	r.validateSSHKeys(v)
}

// Apply sets the host up.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	for _, part := range []func(context.Context, *runner.Target) error{
		r.applySSHKeys, // first, so that no other failure keeps a removed key working
		r.applyNames, r.applyKernel, r.applyHugePages, r.applyLimits, r.applyCoreLimit, r.applyUnitLimits,
		r.applyGuard, r.applyClock,
	} {
		if err := part(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// hasEndpoint reports whether a role on the host has a client endpoint with the given purpose. The host's endpoints
// determine which settings it needs.
func hasEndpoint(t *runner.Target, purpose string) bool {
	_, ok := t.Host.Door(purpose)
	return ok
}

func (r *Role) applyNames(ctx context.Context, t *runner.Target) error {
	if r.Hostname {
		if err := r.applyHostname(ctx, t); err != nil {
			return err
		}
	}
	if !r.HostsFile {
		return t.Ensure(ctx, hostsBlock("", nil))
	}
	mounted, err := isMountPoint(ctx, t, hostsFile)
	if err != nil {
		return err
	}
	if mounted {
		t.SkipQuietly(ctx, hostsBlock("", nil).String(),
			hostsFile+" is mounted by the container's runtime and cannot be replaced")
		return nil
	}
	return t.Ensure(ctx, hostsBlock(t.Cluster, t.Peers()))
}

func (r *Role) applyHostname(ctx context.Context, t *runner.Target) error {
	if t.Facts.Container {
		t.SkipQuietly(ctx, "set the host's name", "the container's runtime owns it")
		return nil
	}
	return t.Ensure(ctx, modules.Run{
		Label:   modules.Verb("change").Of("host name to " + t.Host.Name),
		Name:    "set the host's name to " + t.Host.Name,
		Command: modules.Command{Argv: []string{"hostnamectl", "set-hostname", t.Host.Name}},
		Needed: func(context.Context, modules.Reader) (string, error) {
			if t.Facts.Hostname == t.Host.Name {
				return "", nil
			}
			return "it is " + t.Facts.Hostname, nil
		},
	})
}

func (r *Role) applyLimits(ctx context.Context, t *runner.Target) error {
	const path = "/etc/security/limits.d/90-pgrun.conf"
	if !hasEndpoint(t, runner.DoorServer) {
		return t.Ensure(ctx, modules.File{Path: path, Absent: true})
	}
	return t.Ensure(ctx, modules.File{Path: path, Content: renderLimits(r.OpenFiles), Attributes: modules.Root(0o644)})
}

const hostsFile = "/etc/hosts"

// hostsBlock returns pgrun's block in /etc/hosts. Without peers, the block is removed.
func hostsBlock(cluster string, peers []runner.Peer) modules.BlockInFile {
	block := modules.BlockInFile{
		Name: "names of the cluster in " + hostsFile, Path: hostsFile,
		Begin: "# begin of pgrun's block", End: "# end of pgrun's block",
	}
	if len(peers) == 0 {
		block.Absent = true
		return block
	}
	block.Note, block.Attributes = "cluster "+cluster, modules.Root(0o644)
	for _, p := range peers {
		if _, err := netip.ParseAddr(p.Name); err == nil || p.Name == "localhost" {
			continue // an address needs no entry, and localhost must not be redirected
		}
		block.Block += fmt.Sprintf("%s %s\n", p.Address, p.Name)
	}
	return block
}

// isMountPoint reports whether something is mounted exactly at a path, as container runtimes do with /etc/hosts. Such a
// file cannot be replaced by a rename.
func isMountPoint(ctx context.Context, r modules.Reader, path string) (bool, error) {
	table, err := mounts.Read(ctx, r)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return table.Has(path), err
}
