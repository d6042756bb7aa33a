package os

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/runner"
)

const (
	chrony         = "chrony.service"
	chronySources  = "/etc/chrony/sources.d/pgrun.sources"
	chronyConfig   = "/etc/chrony/conf.d/pgrun.conf"
	timesyncd      = "systemd-timesyncd.service"
	timesyncdFile  = "/etc/systemd/timesyncd.conf.d/pgrun.conf"
	writtenByPgrun = "# Written by pgrun.\n"
)

var timeServer = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$`)

func (r *Role) validateClock(v *runner.View) {
	for i, name := range r.TimeServers {
		if a, err := netip.ParseAddr(name); (err != nil || a.Zone() != "") && !timeServer.MatchString(name) {
			v.Problem(fmt.Sprintf("time_servers[%d]", i), "%q is not the name or the address of a server", name)
		}
	}
}

// applyClock configures the host's time daemon with os.time_servers. If that list is empty, the daemon uses the default
// servers of the distribution or the cloud.
func (r *Role) applyClock(ctx context.Context, t *runner.Target) error {
	if len(r.TimeServers) == 0 {
		return removeTimeServers(ctx, t)
	}
	if t.Facts.Container {
		t.SkipQuietly(ctx, "time servers", "a container uses its machine's clock")
		return nil
	}
	for _, other := range []string{"ntpsec.service", "ntp.service", "openntpd.service"} {
		unit, err := t.Unit(ctx, other)
		if err != nil {
			return err
		}
		if unit.Running() {
			t.SkipQuietly(ctx, "time servers", other+" sets the clock, and pgrun does not configure it")
			t.Warn("os.time_servers: %s sets the clock, but pgrun does not configure that daemon. "+
				"List the servers in that daemon's configuration, or remove its package and run again", other)
			return nil
		}
	}
	unit, err := t.Unit(ctx, timesyncd)
	if err != nil {
		return err
	}
	version, err := apt.InstalledVersion(ctx, t, "systemd-timesyncd")
	if err != nil {
		return err
	}
	// timesyncd and chrony conflict with each other. A mask may have outlived the package.
	if unit.LoadState != "not-found" && (unit.LoadState != "masked" || version != "") {
		text := "[Time]\nNTP=" + strings.Join(r.TimeServers, " ") + "\n"
		return runTimeDaemon(ctx, t, timesyncd, map[string]string{timesyncdFile: text})
	}
	var sources strings.Builder
	for _, name := range r.TimeServers {
		fmt.Fprintf(&sources, "server %s iburst prefer\n", name)
	}
	// Ubuntu's own servers use NTS. By default chrony then ignores all others while none of those is reachable.
	files := map[string]string{chronySources: sources.String(), chronyConfig: "authselectmode ignore\n"}
	if err := t.Ensure(ctx, apt.Packages{Names: []string{"chrony"}, Services: []string{"chrony"}}); err != nil {
		return err
	}
	return runTimeDaemon(ctx, t, chrony, files)
}

// runTimeDaemon runs a time daemon with drop-in files from pgrun, given as path and text.
func runTimeDaemon(ctx context.Context, t *runner.Target, unit string, files map[string]string) error {
	var steps []modules.Module
	paths := slices.Sorted(maps.Keys(files))
	for _, file := range paths {
		steps = append(steps, modules.Directory{Path: path.Dir(file), Attributes: modules.Root(0o755)},
			modules.File{Path: file, Content: writtenByPgrun + files[file], Attributes: modules.Root(0o644)})
	}
	daemon := modules.Service{Name: unit, Restart: paths, RestartAtOnce: true}
	return reload.Guard{Title: unit, Unit: daemon}.Ensure(ctx, t, steps...)
}

// removeTimeServers removes the time servers that an earlier run configured.
func removeTimeServers(ctx context.Context, t *runner.Target) error {
	for file, name := range map[string]string{chronySources: chrony, chronyConfig: chrony, timesyncdFile: timesyncd} {
		stat, err := modules.Lookup(ctx, t, file)
		if err != nil {
			return err
		}
		if stat == nil {
			continue
		}
		unit, err := t.Unit(ctx, name)
		if err != nil {
			return err
		}
		if unit.Running() {
			if err := runTimeDaemon(ctx, t, name, map[string]string{file: ""}); err != nil {
				return err
			}
		}
		// Delete the file last. After an interruption, it tells the next run that the old servers may still be in use.
		if err := t.Ensure(ctx, modules.File{Path: file, Absent: true}); err != nil {
			return err
		}
	}
	return nil
}

// BundleNeeds returns chrony, which only a host without another time daemon gets.
func (r *Role) BundleNeeds(*runner.View) modules.PackageNeeds {
	if len(r.TimeServers) == 0 {
		return modules.PackageNeeds{}
	}
	return modules.PackageNeeds{Optional: []string{"chrony"}}
}
