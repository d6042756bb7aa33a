// Package watchdog sets up Patroni's watchdog: a device that resets the host when the leader's Patroni stops sending
// keepalives. Without it, PostgreSQL could keep accepting writes after another member becomes the leader.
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

	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/runner"
)

// The modes, as Patroni calls them.
const (
	Automatic = "automatic" // use a watchdog if there is one
	Required  = "required"  // a member without one never becomes the leader
	Off       = "off"
)

const (
	unit      = "pgrun-watchdog.service"
	unitPath  = "/etc/systemd/system/" + unit
	rulesPath = "/etc/udev/rules.d/90-pgrun-watchdog.rules"
)

// unitText loads the softdog module, now and at boot. modules-load.d would not work: systemd honors Ubuntu's module
// blacklist, which includes all watchdogs.
//
//go:embed pgrun-watchdog.service
var unitText string

// Asked is the watchdog configuration from the inventory.
type Asked struct{ Mode, Device string }

// Ensure gives the user postgres access to the watchdog device, now and after each boot.
func (a Asked) Ensure(ctx context.Context, t *runner.Target) error {
	if a.Mode == Off {
		return t.Ensure(ctx,
			modules.Service{Name: unit, Stopped: true, Disabled: true},
			modules.File{Path: unitPath, Absent: true}, modules.File{Path: rulesPath, Absent: true})
	}
	from, why, err := a.findDevice(ctx, t.Observer)
	if err != nil {
		return err
	}
	if from == none {
		t.SkipQuietly(ctx, "watchdog", why)
		configured, err := modules.Lookup(ctx, t, conf.Path)
		if err == nil && configured == nil { // warn only on the first run
			t.Warn("this host has no watchdog (%s). If Patroni hangs on the leader, PostgreSQL keeps accepting "+
				"writes after a failover. See the patroni.watchdog option", why)
		}
		return err
	}
	rule := `# Written by pgrun.` + "\n" + `KERNEL=="` + path.Base(a.Device) + `", OWNER="` + pgusers.Superuser +
		`", MODE="0600"` + "\n"
	if err := t.Ensure(ctx, modules.File{Path: rulesPath, Content: rule, Attributes: modules.Root(0o644)}); err != nil {
		return err
	}
	if from == softdog {
		if err := t.Ensure(ctx, modules.File{Path: unitPath, Content: unitText, Attributes: modules.Root(0o644)},
			modules.Service{Name: unit}); err != nil {
			return err
		}
	}
	return t.Ensure(ctx, a.ensureOwner())
}

// ensureOwner makes postgres the owner of the device. The udev rule does not cover a device that already existed.
func (a Asked) ensureOwner() modules.Module {
	return modules.Func{Name: "watchdog " + a.Device, Find: func(
		ctx context.Context, r modules.Reader,
	) (*modules.Change, error) {
		stat, err := r.Lstat(ctx, a.Device)
		if errors.Is(err, fs.ErrNotExist) { // expected in check mode; otherwise Patroni reports it
			return nil, nil
		}
		if err != nil || stat.Owner == pgusers.Superuser {
			return nil, err
		}
		label := modules.VerbUpdate.Of("the owner of " + a.Device).Because(stat.Owner + " -> " + pgusers.Superuser)
		apply := func(ctx context.Context, h modules.Host) error {
			return h.SetAttributes(ctx, a.Device, modules.Attributes{Owner: pgusers.Superuser, Mode: 0o600})
		}
		return &modules.Change{Summary: "it belongs to " + stat.Owner, Label: label, Apply: apply}, nil
	}}
}

// Identity returns the kernel's name for the watchdog, or "" if there is none. The name is written to Patroni's
// watchdog section, so that the section changes when a watchdog appears. A leader that found no watchdog looks for one
// again only after such a change.
func (a Asked) Identity(ctx context.Context, r modules.Reader) string {
	stat, err := r.Lstat(ctx, a.Device)
	if a.Mode == Off || err != nil || stat.Owner != pgusers.Superuser {
		return ""
	}
	return cmp.Or(a.readAttribute(ctx, r, "identity"), "unknown")
}

// Armed reports whether the Patroni of this host has the device open.
func (a Asked) Armed(ctx context.Context, r modules.Reader) (bool, error) {
	u, err := r.Unit(ctx, conf.Unit)
	if err != nil || u.MainPID == 0 {
		return false, err
	}
	dir := "/proc/" + formatPID(u.MainPID) + "/fd"
	names, err := r.ReadDir(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) { // the process has just exited
		return false, nil
	}
	if err != nil {
		return false, err
	}
	for _, name := range names {
		if link, err := r.Lstat(ctx, dir+"/"+name); err == nil && link.Target == a.Device {
			return true, nil
		}
	}
	return false, nil
}

// deviceSource is where a host's watchdog comes from.
type deviceSource int

const (
	none     deviceSource = iota
	hardware              // or any other existing device
	softdog               // the kernel's, which pgrun loads
)

// findDevice looks for a watchdog; if there is none, the second result gives the reason.
func (a Asked) findDevice(ctx context.Context, o *runner.Observer) (from deviceSource, why string, err error) {
	loaded, err := modules.Lookup(ctx, o, unitPath)
	if err != nil {
		return none, "", err
	}
	device, err := modules.Lookup(ctx, o, a.Device)
	switch {
	case err != nil:
		return none, "", err
	case device != nil && a.readAttribute(ctx, o, "nowayout") == "1":
		return none, "its watchdog cannot be turned off (nowayout), so the host would restart whenever Patroni is stopped",
			nil
	case device != nil && loaded == nil:
		return hardware, "", nil
	case o.Facts.Container:
		return none, "containers have no such device", nil
	}
	if _, err := o.Query(ctx, modules.Command{Argv: []string{"modinfo", "softdog"}}); err != nil {
		return none, "there is no " + a.Device + ", and no module softdog for its kernel", nil
	}
	return softdog, "", nil
}

// readAttribute returns a sysfs attribute of the device, or "" if it cannot be read.
func (a Asked) readAttribute(ctx context.Context, r modules.Reader, what string) string {
	name := path.Base(a.Device)
	if name == "watchdog" { // /dev/watchdog is an alias of watchdog0
		name = "watchdog0"
	}
	text, err := r.ReadFile(ctx, "/sys/class/watchdog/"+name+"/"+what, 0)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

func formatPID(number int) string { return strconv.Itoa(number) }

// Refuse refuses the mode "required" if the host cannot have a watchdog. It also refuses if the host is a leader that
// runs without a watchdog, because that leader would step down. Refuse runs before anything is changed.
func (a Asked) Refuse(ctx context.Context, o *runner.Observer, isLeader func() bool) error {
	if a.Mode != Required {
		return nil
	}
	from, why, err := a.findDevice(ctx, o)
	if err != nil {
		return err
	}
	if from == none {
		return runner.Refusing("patroni.watchdog is \"required\", so %s would never become the leader", o.Host.Name).
			Because("%s", why).
			Next("set patroni.watchdog to \"automatic\"")
	}
	u, err := o.Unit(ctx, conf.Unit)
	if err != nil || !u.Running() {
		return err
	}
	if armed, err := a.Armed(ctx, o); err != nil || armed || !isLeader() {
		return err
	}
	return runner.Refusing("patroni.watchdog is \"required\", but the leader %s runs without a watchdog", o.Host.Name).
		Because("Patroni would step down at once").
		Next("set patroni.watchdog to \"automatic\" and run `pgrun site.yml`").
		Next("when site.yml no longer warns about the watchdog, set patroni.watchdog to \"required\"")
}

// Verify waits up to timeout for the leader's Patroni to open the watchdog device, and warns if Patroni does not.
func (a Asked) Verify(ctx context.Context, t *runner.Target, timeout time.Duration) error {
	// Bounded: Patroni opens the device in its next HA loop.
	if a.Mode == Off || a.Identity(ctx, t) == "" {
		return nil // Ensure has reported this
	}
	err := poll.Until(ctx, modules.Pause, time.Second, timeout, func() (bool, error) { return a.Armed(ctx, t) })
	armed := err == nil
	if !armed && !errors.Is(err, poll.ErrTimeout) {
		return err
	}
	if !armed {
		t.Warn("the leader %s runs without its watchdog. Patroni has not opened %s. Another program may be using it "+
			"(systemd's RuntimeWatchdogSec, for example). Patroni %s. Patroni tries again at the next leader change",
			t.Host.Name, a.Device, quoteRefusal(ctx, t))
	}
	return nil
}

// refusalLine matches what Patroni logs if it cannot use the device.
var refusalLine = regexp.MustCompile(`^(WARNING|ERROR): .*(?i:watchdog)`)

func quoteRefusal(ctx context.Context, r modules.Reader) string {
	found := journald.Matching(journald.Read(ctx, r, conf.Unit, time.Time{}), refusalLine, 1)
	if len(found) == 0 {
		return "has logged no reason"
	}
	return "logged: " + journald.Clean(found[0])
}
