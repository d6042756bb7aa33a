package modules

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// Service is a systemd unit.
type Service struct {
	Name     string
	Stopped  bool // must not run (default: must run)
	Disabled bool // must not start at boot (default: must)
	Masked   bool // must not run, and nothing may start it
	// Reload and Restart name files that the unit has to be reloaded or restarted
	// for when they change. A folder stands for the files in it. Service reloads a
	// unit, but restarts it only with RestartAtOnce: an action restarts units that
	// others depend on, one host at a time.
	Reload        []string
	Restart       []string
	RestartAtOnce bool
	Starts        string        // the unit that a timer starts: systemd has to read its files too
	Deadline      time.Duration // for the start to finish; 0 is 90 s
	NoBlock       bool          // do not wait for the start, which may need a quorum
	// Foreign is called for each drop-in that is neither the package's nor in
	// Restart, if Restart has one of pgrun's. Target.Ensure sets it.
	Foreign func(dropIn string)
}

const serviceDeadline = 90 * time.Second

func (m Service) String() string { return "service " + m.Name }

// step is one job of a service's change.
type step struct {
	verb, why string
}

// Check compares the unit's state, and the digests of its files with those
// that it was started with.
func (m Service) Check(ctx context.Context, r Reader) (*Change, error) {
	if err := checkUnitName(m.Name); err != nil {
		return nil, err
	}
	unit, err := r.Unit(ctx, m.Name)
	if err != nil {
		return nil, err
	}
	if m.Starts != "" {
		started, err := r.Unit(ctx, m.Starts)
		if err != nil {
			return nil, err
		}
		timer := *unit
		timer.NeedsReload = unit.NeedsReload || started.NeedsReload
		unit = &timer
	}
	m.tellForeign(unit)
	steps, err := m.steps(ctx, r, unit)
	if err != nil || len(steps) == 0 {
		return nil, err
	}
	reasons := make([]string, len(steps))
	for i, s := range steps {
		reasons[i] = s.why
	}
	return &Change{
		Summary:  strings.Join(slices.Compact(reasons), ", "),
		Deadline: m.deadline() + 30*time.Second, // the job's own deadline has the better message
		Brings:   slices.ContainsFunc(steps, func(s step) bool { return strings.HasPrefix(s.verb, "start") }),
		Apply:    func(ctx context.Context, h Host) error { return m.apply(ctx, h, steps) },
	}, nil
}

// checkUnitName refuses names that systemd would take for something else.
func checkUnitName(name string) error {
	if name == "" || strings.HasPrefix(name, "-") || strings.ContainsAny(name, "/ \t\n'\"$`*?[]{}()<>|&;") {
		return fmt.Errorf("%q is not a valid unit name", name)
	}
	return nil
}

func (m Service) deadline() time.Duration { return cmp.Or(max(m.Deadline, 0), serviceDeadline) }

// steps returns the jobs that bring the unit to the wanted state, in order.
func (m Service) steps(ctx context.Context, r Reader, unit *Unit) ([]step, error) {
	if unit.LoadState == "not-found" && m.Stopped && m.Disabled {
		return nil, nil // a missing unit neither runs nor starts
	}
	if m.Masked {
		return maskSteps(unit), nil
	}
	steps := append(loadSteps(unit), m.bootSteps(unit)...)
	if m.Stopped {
		if unit.Running() {
			steps = append(steps, step{"stop", "it runs"})
		}
		return steps, nil
	}
	if !m.up(unit) {
		return append(steps, step{m.noBlock("start"), "it is " + unit.ActiveState}), nil
	}
	changed, err := m.changedSteps(ctx, r, unit)
	return append(steps, changed...), err
}

func maskSteps(unit *Unit) []step {
	var steps []step
	if unit.Running() {
		steps = append(steps, step{"stop", "it runs"})
	}
	if unit.UnitFileState != "masked" && unit.LoadState != "masked" {
		steps = append(steps, step{"mask", "not masked"})
	}
	return steps
}

// loadSteps returns the jobs that make systemd read the unit's files.
func loadSteps(unit *Unit) []step {
	var steps []step
	if unit.LoadState == "masked" || unit.UnitFileState == "masked" {
		steps = append(steps, step{"unmask", "masked"})
	}
	if unit.LoadState == "not-found" {
		return append(steps, step{"daemon-reload", "not known to systemd"})
	}
	if unit.NeedsReload {
		steps = append(steps, step{"daemon-reload", "its unit files changed"})
	}
	return steps
}

// bootSteps returns the job that enables or disables the unit. A unit without an
// [Install] section (static, generated, indirect) can be neither. A masked unit does
// not show whether it is enabled.
func (m Service) bootSteps(unit *Unit) []step {
	switch state := unit.UnitFileState; {
	case m.Disabled && (state == "enabled" || state == "enabled-runtime" || state == "masked"):
		return []step{{"disable", "it starts at boot"}}
	case !m.Disabled && (state == "disabled" || state == "enabled-runtime" || state == "masked" || state == ""):
		return []step{{"enable", "it does not start at boot"}}
	}
	return nil
}

func (m Service) changedSteps(ctx context.Context, r Reader, unit *Unit) ([]step, error) {
	reload, restart, err := m.staleSince(ctx, r, unit)
	switch {
	case err != nil:
		return nil, err
	case len(restart) > 0 && m.RestartAtOnce:
		return []step{{m.noBlock("restart"), "started before " + strings.Join(restart, ", ")}}, nil
	case len(reload) > 0:
		return []step{{"reload", "loaded before " + strings.Join(reload, ", ")}}, nil
	}
	return nil, nil
}

func (m Service) noBlock(verb string) string {
	if m.NoBlock {
		return verb + "-no-block"
	}
	return verb
}

// up reports whether the unit runs. With NoBlock it may still be starting.
func (m Service) up(unit *Unit) bool {
	switch unit.ActiveState {
	case "active", "reloading":
		return true
	case "activating": // auto-restart, auto-restart-queued: it failed and waits
		return m.NoBlock && !strings.HasPrefix(unit.SubState, "auto-restart")
	}
	return false
}

func (m Service) apply(ctx context.Context, h Host, steps []step) error {
	for _, s := range steps {
		if err := m.job(ctx, h, s.verb); err != nil {
			return err
		}
	}
	return nil
}

// job does one job and records the files that the unit has read.
func (m Service) job(ctx context.Context, h Host, verb string) error {
	before, err := h.Unit(ctx, m.Name)
	if err != nil {
		return err
	}
	// The files are read before the job, so that a change during it counts as unread.
	files, err := m.files(ctx, h)
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, m.deadline())
	defer cancel()
	if err := h.Job(bounded, UnitName(m.Name), verb); err != nil {
		return err
	}
	switch verb {
	case "start", "restart":
		return m.begun(ctx, h, before, files)
	case "start-no-block", "restart-no-block":
		if verb == "start-no-block" && m.up(before) {
			return nil // systemd was faster
		}
		if err := awaitInvocation(bounded, h, m.Name, before.InvocationID); err != nil {
			return err
		}
		return m.writeRecord(ctx, h, files)
	case "reload":
		return m.recordReload(ctx, h, files)
	}
	return nil
}

// begun checks that the unit runs after its start: systemd also reports success when
// a condition of the unit is not met. A start that joined another one is not
// recorded, because that one may have read older files.
func (m Service) begun(ctx context.Context, h Host, before *Unit, files record) error {
	unit, err := h.Unit(ctx, m.Name)
	if err != nil {
		return err
	}
	if unit.ActiveState == "inactive" || unit.ActiveState == "failed" {
		return Hint(fmt.Errorf("%s is %s after its start", unit.Name, unit.ActiveState),
			"it ended at once, or one of its conditions is not met: systemctl status %s", unit.Name)
	}
	if unit.InvocationID == before.InvocationID {
		return nil
	}
	return m.writeRecord(ctx, h, files)
}

// awaitInvocation waits until a start without blocking has begun, so that its
// invocation can be recorded.
func awaitInvocation(ctx context.Context, h Host, name, old string) error {
	for {
		unit, err := h.Unit(ctx, name)
		if err == nil && unit.InvocationID != "" && unit.InvocationID != old {
			return nil
		}
		if err := Pause(ctx, 100*time.Millisecond); err != nil {
			return fmt.Errorf("%s did not begin to start: %w", name, err)
		}
	}
}

// Restart restarts a unit and records its invocation and the digests of its files,
// so that Stale returns nothing afterwards. Only actions may use it.
type Restart struct {
	Service
	Why string
}

func (m Restart) String() string { return "restart of " + m.Name }

// Check always returns a change: the caller knows why the restart is needed.
func (m Restart) Check(ctx context.Context, r Reader) (*Change, error) {
	if err := checkUnitName(m.Name); err != nil {
		return nil, err
	}
	unit, err := r.Unit(ctx, m.Name)
	if err != nil {
		return nil, err
	}
	why := cmp.Or(m.Why, "asked for")
	steps := []step{{m.noBlock("restart"), why}}
	if unit.NeedsReload || unit.LoadState == "not-found" {
		steps = append([]step{{"daemon-reload", ""}}, steps...)
	}
	return &Change{
		Summary:  why,
		Deadline: m.deadline() + 30*time.Second,
		Apply:    func(ctx context.Context, h Host) error { return m.apply(ctx, h, steps) },
	}, nil
}

// tellForeign reports drop-ins that can override pgrun's. Those in service.d apply
// to every service of the machine and are left out.
func (m Service) tellForeign(unit *Unit) {
	folder := UnitName(m.Name) + ".d"
	own := func(place string) bool { return path.Base(path.Dir(place)) == folder }
	if m.Foreign == nil || !slices.ContainsFunc(m.Restart, own) {
		return
	}
	for _, place := range unit.DropIns {
		byHand := strings.HasPrefix(place, "/etc/systemd/") || strings.HasPrefix(place, "/run/systemd/")
		ours := path.Base(place) == "pgrun-disks.conf" // it needs no restart
		if byHand && !ours && own(place) && !slices.Contains(m.Restart, place) {
			m.Foreign(place)
		}
	}
}

// UnitName adds .service to a name without a unit type.
func UnitName(name string) string {
	kinds := []string{
		".service", ".socket", ".timer", ".mount", ".automount", ".target", ".path", ".slice", ".scope", ".swap", ".device",
	}
	if slices.Contains(kinds, path.Ext(name)) {
		return name
	}
	return name + ".service"
}
