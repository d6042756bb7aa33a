package modules

import (
	"context"
	"fmt"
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

func (m Service) deadline() time.Duration {
	if m.Deadline > 0 {
		return m.Deadline
	}
	return serviceDeadline
}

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
