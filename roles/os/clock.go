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

// applyClock gives the time servers to the program that sets the clock. If the section has
// none, that program uses those of the distribution or the cloud.
func (r *Role) applyClock(ctx context.Context, t *runner.Target) error {
	if len(r.TimeServers) == 0 {
		return forgetServers(ctx, t)
	}
	if t.Facts.Container {
		t.Skip(ctx, "time servers", "a container has the clock of its machine")
		return nil
	}
	for _, other := range []string{"ntpsec.service", "ntp.service", "openntpd.service"} {
		unit, err := t.Unit(ctx, other)
		if err != nil {
			return err
		}
		if unit.Running() {
			t.Skip(ctx, "time servers", other+" sets the clock, and pgrun does not configure it")
			t.Warn("os.time_servers: %s sets the clock, and pgrun does not configure it: name the servers in its own configuration, or remove its package and run again", other)
			return nil
		}
	}
	unit, err := t.Unit(ctx, timesyncd)
	if err != nil {
		return err
	}
	if unit.LoadState != "not-found" { // it and chrony exclude each other
		return t.Ensure(ctx, configured(timesyncd, timesyncdFile, "[Time]\nNTP="+strings.Join(r.TimeServers, " ")+"\n")...)
	}
	var sources strings.Builder
	for _, name := range r.TimeServers {
		fmt.Fprintf(&sources, "server %s iburst prefer\n", name)
	}
	return t.Ensure(ctx, append([]modules.Module{apt.Packages{Names: []string{"chrony"}, Services: []string{"chrony"}}},
		configured(chrony, chronySources, sources.String())...)...)
}

// configured runs a program with a file of pgrun's beside its own configuration.
func configured(unit, file, text string) []modules.Module {
	return []modules.Module{
		modules.Directory{Path: file[:strings.LastIndex(file, "/")], Attributes: modules.Root(0o755)},
		modules.File{Path: file, Content: writtenByPgrun + text, Attributes: modules.Root(0o644)},
		modules.Service{Name: unit, Restart: []string{file}, RestartAtOnce: true},
	}
}

// forgetServers takes back what an earlier run has written. The file goes last: while it is
// there, a later run knows that the program may still use the former servers.
func forgetServers(ctx context.Context, t *runner.Target) error {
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
			steps = configured(name, file, "")
		}
		if err := t.Ensure(ctx, append(steps, modules.File{Path: file, Absent: true})...); err != nil {
			return err
		}
	}
	return nil
}
