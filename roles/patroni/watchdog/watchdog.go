// Package watchdog gives Patroni a watchdog: a device that restarts the host when the
// leader's Patroni no longer answers for it. Else a PostgreSQL could go on taking writes
// while another member leads.
package watchdog

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// The modes, as Patroni calls them.
const (
	Automatic = "automatic" // where there is a watchdog
	Required  = "required"  // a member without one never leads
	Off       = "off"
)

const (
	unit      = "pgrun-watchdog.service"
	unitPath  = "/etc/systemd/system/" + unit
	rulesPath = "/etc/udev/rules.d/90-pgrun-watchdog.rules"
)

// unitText loads the kernel's own watchdog, at boot too. modules-load.d would not do:
// systemd heeds the list of modules that Ubuntu keeps from loading by themselves, and all
// watchdogs are on it.
//
//go:embed pgrun-watchdog.service
var unitText string

// Asked is the watchdog that the inventory describes.
type Asked struct{ Mode, Device string }

// Ensure lets postgres open a watchdog, now and after each boot.
func (a Asked) Ensure(ctx context.Context, t *runner.Target) error {
	if a.Mode == Off {
		return t.Ensure(ctx,
			modules.Service{Name: unit, Stopped: true, Disabled: true},
			modules.File{Path: unitPath, Absent: true}, modules.File{Path: rulesPath, Absent: true})
	}
	from, why, err := a.find(ctx, t.Observer)
	if err != nil {
		return err
	}
	if from == none {
		t.Skip(ctx, "watchdog", why)
		configured, err := modules.Lookup(ctx, t, conf.Path)
		if err == nil && configured == nil { // once is enough
			t.Warn("nothing stops a leader whose Patroni hangs, since it has no watchdog: %s (patroni.watchdog)", why)
		}
		return err
	}
	rule := `# Written by pgrun.` + "\n" + `KERNEL=="` + path.Base(a.Device) + `", OWNER="` + postgres.Superuser + `", MODE="0600"` + "\n"
	if err := t.Ensure(ctx, modules.File{Path: rulesPath, Content: rule, Attributes: modules.Root(0o644)}); err != nil {
		return err
	}
	if from == softdog {
		if err := t.Ensure(ctx, modules.File{Path: unitPath, Content: unitText, Attributes: modules.Root(0o644)}, modules.Service{Name: unit}); err != nil {
			return err
		}
	}
	return t.Ensure(ctx, a.owned())
}

// owned gives postgres a device that was there before the rule.
func (a Asked) owned() modules.Module {
	return modules.Func{Name: "watchdog " + a.Device, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		stat, err := r.Lstat(ctx, a.Device)
		if errors.Is(err, fs.ErrNotExist) { // in check mode; or else Patroni says so
			return nil, nil
		}
		if err != nil || stat.Owner == postgres.Superuser {
			return nil, err
		}
		return &modules.Change{Summary: "it belongs to " + stat.Owner, Apply: func(ctx context.Context, h modules.Host) error {
			return h.SetAttributes(ctx, a.Device, modules.Attributes{Owner: postgres.Superuser, Mode: 0o600})
		}}, nil
	}}
}

// Identity is what the kernel calls the watchdog, "" for none. In Patroni's configuration
// it makes a leader that found no watchdog look again: it does so only when that section
// changes.
func (a Asked) Identity(ctx context.Context, r modules.Reader) string {
	stat, err := r.Lstat(ctx, a.Device)
	if a.Mode == Off || err != nil || stat.Owner != postgres.Superuser {
		return ""
	}
	return cmp.Or(a.about(ctx, r, "identity"), "unknown")
}

// Armed reports whether the Patroni of this host has the device open.
func (a Asked) Armed(ctx context.Context, r modules.Reader) (bool, error) {
	u, err := r.Unit(ctx, conf.Unit)
	if err != nil || u.MainPID == 0 {
		return false, err
	}
	folder := "/proc/" + pid(u.MainPID) + "/fd"
	names, err := r.ReadDir(ctx, folder)
	if errors.Is(err, fs.ErrNotExist) { // it has just ended
		return false, nil
	}
	if err != nil {
		return false, err
	}
	for _, name := range names {
		if link, err := r.Lstat(ctx, folder+"/"+name); err == nil && link.Target == a.Device {
			return true, nil
		}
	}
	return false, nil
}

// source is where a host has its watchdog from.
type source int

const (
	none     source = iota
	hardware        // or whatever else made the device
	softdog         // the kernel's, which pgrun loads
)

// find looks for a watchdog, and says why there is none.
func (a Asked) find(ctx context.Context, o *runner.Observer) (from source, why string, err error) {
	loaded, err := modules.Lookup(ctx, o, unitPath)
	if err != nil {
		return none, "", err
	}
	device, err := modules.Lookup(ctx, o, a.Device)
	switch {
	case err != nil:
		return none, "", err
	case device != nil && a.about(ctx, o, "nowayout") == "1":
		return none, "its watchdog cannot be turned off (nowayout), so the host would restart whenever Patroni is stopped",
			nil
	case device != nil && loaded == nil:
		return hardware, "", nil
	case o.Facts.Container:
		return none, "a container has none", nil
	}
	if _, err := o.Query(ctx, modules.Command{Argv: []string{"modinfo", "softdog"}}); err != nil {
		return none, "there is no " + a.Device + ", and no module softdog for its kernel", nil
	}
	return softdog, "", nil
}

// about returns what the kernel says about the device, "" for nothing.
func (a Asked) about(ctx context.Context, r modules.Reader, what string) string {
	name := path.Base(a.Device)
	if name == "watchdog" { // the first one has two names
		name = "watchdog0"
	}
	text, err := r.ReadFile(ctx, "/sys/class/watchdog/"+name+"/"+what, 0)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

func pid(number int) string { return strconv.Itoa(number) }

// Refuse refuses a required watchdog that the host cannot have, or whose absence would
// make the present leader step down. Nothing has been changed at that moment.
func (a Asked) Refuse(ctx context.Context, o *runner.Observer, leads func() bool) error {
	if a.Mode != Required {
		return nil
	}
	from, why, err := a.find(ctx, o)
	if err != nil {
		return err
	}
	if from == none {
		return runner.Refusing("patroni.watchdog is required, and %s would never lead", o.Host.Name).
			Because("%s", why).
			Next("write automatic")
	}
	u, err := o.Unit(ctx, conf.Unit)
	if err != nil || !u.Running() {
		return err
	}
	if armed, err := a.Armed(ctx, o); err != nil || armed || !leads() {
		return err
	}
	return runner.Refusing("patroni.watchdog is required, and %s leads without one", o.Host.Name).
		Because("Patroni would step down at once").
		Next("write automatic and run site.yml").
		Next("when that no longer warns of the watchdog, write required")
}

// Verify warns of a leader that has a watchdog and does not use it. patience is how long
// Patroni may take to notice a new one.
func (a Asked) Verify(ctx context.Context, t *runner.Target, patience time.Duration) error {
	if a.Mode == Off || a.Identity(ctx, t) == "" {
		return nil // Ensure has said so
	}
	armed := false
	for end := time.Now().Add(patience); ; {
		var err error
		if armed, err = a.Armed(ctx, t); err != nil {
			return err
		}
		if armed || time.Now().After(end) {
			break
		}
		if err := modules.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
	if !armed {
		t.Warn("%s leads without its watchdog: Patroni has not opened %s. Another program may use it (RuntimeWatchdogSec "+
			"of systemd, for example); "+
			"`journalctl -u patroni` has Patroni's reason. It tries again when the next member leads", t.Host.Name, a.Device)
	}
	return nil
}
