package preflight

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func checkSystemd(ctx context.Context, o *runner.Observer) (string, error) {
	name, err := o.ReadFile(ctx, "/proc/1/comm", 0)
	if err != nil {
		return "", err
	}
	if init := strings.TrimSpace(string(name)); init != "systemd" {
		return fmt.Sprintf("process 1 is %s, not systemd: services could not be managed", init), nil
	}
	bus, err := modules.Lookup(ctx, o, "/run/dbus/system_bus_socket")
	if err == nil && bus == nil {
		return "no D-Bus daemon runs, and without it systemd cannot run apt for pgrun: install the package dbus", nil
	}
	return "", err
}

// checkAddress refuses an inventory address that this host does not have, such as the address of a load balancer, a NAT
// gateway or another host. Services could not bind to it, or members would connect to the wrong host.
func checkAddress(_ context.Context, o *runner.Observer) (string, error) {
	if slices.Contains(o.Facts.Addresses, o.Host.Address) {
		return "", nil
	}
	have := make([]string, 0, len(o.Facts.Addresses))
	for _, a := range o.Facts.Addresses {
		if !a.IsLoopback() && !a.IsLinkLocalUnicast() {
			have = append(have, a.String())
		}
	}
	return "", runner.Refusing("the inventory says that %s is at %s, but the host's addresses are %s",
		o.Host.Name, o.Host.Address, strings.Join(have, ", ")).
		Next("set `address` to the address at which cluster members reach the host")
}

func checkLocale(ctx context.Context, o *runner.Observer) (string, error) {
	result, err := o.Query(ctx, modules.Command{Argv: []string{"locale", "-a"}, Fixed: true})
	if err != nil {
		return "", err
	}
	for name := range strings.FieldsSeq(string(result.Stdout)) {
		if strings.EqualFold(strings.ReplaceAll(name, "-", ""), "C.utf8") {
			return "", nil
		}
	}
	return "the locale C.UTF-8, which databases are created with, is missing: install libc-bin from the distribution", nil
}

func (r *Role) checkMemory(_ context.Context, o *runner.Observer) (string, error) {
	if have := o.Facts.Memory >> 20; have < int64(r.MinMemoryMB) {
		return fmt.Sprintf("%s has %d MiB of memory, less than preflight.min_memory_mb (%d)", o.Host.Name, have, r.MinMemoryMB), nil
	}
	return "", nil
}

// noteClock warns about an unsynchronised clock. It does not refuse: a host that just booted synchronises soon, and a
// container shares its host's clock.
func (r *Role) noteClock(ctx context.Context, t *runner.Target) error {
	if t.Facts.Container {
		return nil
	}
	result, err := t.Query(ctx, modules.Command{Argv: []string{"timedatectl", "show", "--property=NTPSynchronized", "--value"}})
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		t.SkipQuietly(ctx, "clock is synchronised", "timedatectl gives no result")
	case strings.TrimSpace(string(result.Stdout)) != "yes":
		t.Warn("the clock is not synchronised yet, and the cluster's leases and logs depend on it. " +
			"Install chrony or systemd-timesyncd, and see `timedatectl`")
	}
	return nil
}

// supportedReleases returns the releases that pgrun is tested on or that its packages are built for.
func supportedReleases() []string {
	return []string{"debian 12", "debian 13", "ubuntu 22.04", "ubuntu 24.04", "ubuntu 26.04"}
}

// osRelease returns the release name from os-release, such as "debian 13". A release that has no version number yet is
// named by its codename, such as "debian forky".
func osRelease(o *runner.Observer) string {
	if o.Facts.Version == "" {
		return o.Facts.OS + " " + o.Facts.Codename
	}
	return o.Facts.OS + " " + o.Facts.Version
}

// checkRelease refuses an OS release that pgrun is not tested on, since that release's package versions could put data
// at risk.
func (r *Role) checkRelease(_ context.Context, o *runner.Observer) (string, error) {
	have := osRelease(o)
	if slices.Contains(supportedReleases(), have) || slices.Contains(r.UntestedReleases, have) {
		return "", nil
	}
	return "", runner.Refusing("%s runs %s", o.Host.Name, have).
		Because("pgrun supports Debian 12 and 13, Ubuntu 22.04, 24.04 and 26.04").
		Next("to try this release on a cluster whose data you can afford to lose, set `preflight: "+
			"{untested_releases: [%s]}`", have)
}

// noteRelease reports an untested release that the inventory allows, so that it stays visible.
func (r *Role) noteRelease(ctx context.Context, t *runner.Target) {
	if have := osRelease(t.Observer); !slices.Contains(supportedReleases(), have) &&
		slices.Contains(r.UntestedReleases, have) {
		t.SkipQuietly(ctx, "release is tested", have+" is not: preflight.untested_releases allows it")
	}
}

var releaseName = regexp.MustCompile(`^(debian|ubuntu) [a-z0-9.]+$`)

func (r *Role) validateReleases(v *runner.View) {
	for _, name := range r.UntestedReleases {
		if !releaseName.MatchString(name) {
			v.Problem("untested_releases",
				"%q is not a release: use a name such as \"debian 14\", or \"debian forky\" for a release that has no number yet",
				name)
		}
	}
}
