package os

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

const (
	chrony         = "chrony.service"
	chronySources  = "/etc/chrony/sources.d/pgrun.sources"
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
		t.Skip(ctx, "time servers", "a container uses its machine's clock")
		return nil
	}
	for _, other := range []string{"ntpsec.service", "ntp.service", "openntpd.service"} {
		unit, err := t.Unit(ctx, other)
		if err != nil {
			return err
		}
		if unit.Running() {
			t.Skip(ctx, "time servers", other+" sets the clock, and pgrun does not configure it")
			t.Warn("os.time_servers: %s sets the clock, but pgrun does not configure that daemon: "+
				"list the servers in that daemon's configuration, or remove its package and run again", other)
			return nil
		}
	}
	unit, err := t.Unit(ctx, timesyncd)
	if err != nil {
		return err
	}
	if unit.LoadState != "not-found" { // timesyncd and chrony conflict with each other
		return t.Ensure(ctx, daemonSteps(timesyncd, timesyncdFile, "[Time]\nNTP="+strings.Join(r.TimeServers, " ")+"\n")...)
	}
	var sources strings.Builder
	for _, name := range r.TimeServers {
		fmt.Fprintf(&sources, "server %s iburst prefer\n", name)
	}
	return t.Ensure(ctx, append([]modules.Module{apt.Packages{Names: []string{"chrony"}, Services: []string{"chrony"}}},
		daemonSteps(chrony, chronySources, sources.String())...)...)
}

// daemonSteps runs a time daemon with a drop-in file from pgrun.
func daemonSteps(unit, file, text string) []modules.Module {
	return []modules.Module{
		modules.Directory{Path: file[:strings.LastIndex(file, "/")], Attributes: modules.Root(0o755)},
		modules.File{Path: file, Content: writtenByPgrun + text, Attributes: modules.Root(0o644)},
		modules.Service{Name: unit, Restart: []string{file}, RestartAtOnce: true},
	}
}

// removeTimeServers removes the time servers that an earlier run configured.
func removeTimeServers(ctx context.Context, t *runner.Target) error {
	for file, name := range map[string]string{chronySources: chrony, timesyncdFile: timesyncd} {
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
		var steps []modules.Module
		if unit.Running() {
			steps = daemonSteps(name, file, "")
		}
		// Delete the file last. After an interruption, it tells the next run that the old servers may still be in use.
		if err := t.Ensure(ctx, append(steps, modules.File{Path: file, Absent: true})...); err != nil {
			return err
		}
	}
	return nil
}
