package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

type systemd struct {
	Name    string `param:"name|service|unit"`
	State   string `param:"state" choices:"started,stopped,restarted,reloaded"`
	Enabled *bool  `param:"enabled"`
	Masked  *bool  `param:"masked"`
	Force   bool   `param:"force"`
	Reload  bool   `param:"daemon_reload|daemon-reload"`
	Reexec  bool   `param:"daemon_reexec|daemon-reexec"`
	NoBlock bool   `param:"no_block"`
	Scope   string `param:"scope" choices:"system"`
}

// service is the systemd module plus parameters that apply only to other init systems.
type service struct {
	systemd
	Use       string `param:"use" choices:"auto,service,systemd,systemd_service"` // all mean systemd
	Sleep     string `param:"sleep"`
	Pattern   string `param:"pattern"`
	Runlevel  string `param:"runlevel"`
	Arguments string `param:"arguments|args"`
}

type unitResult struct {
	module.Result
	Name    *string    `json:"name"`
	State   string     `json:"state,omitempty"`
	Enabled *bool      `json:"enabled,omitempty"`
	Status  unitStatus `json:"status"`
}

// unitStatus holds a unit's properties from before the task's changes, as systemctl show prints them.
type unitStatus struct {
	ID               string `json:"Id,omitempty"`
	LoadState        string `json:"LoadState,omitempty"`
	ActiveState      string `json:"ActiveState,omitempty"`
	SubState         string `json:"SubState,omitempty"`
	UnitFileState    string `json:"UnitFileState,omitempty"`
	MainPID          string `json:"MainPID,omitempty"`
	InvocationID     string `json:"InvocationID,omitempty"`
	FragmentPath     string `json:"FragmentPath,omitempty"`
	DropInPaths      string `json:"DropInPaths,omitempty"`
	NeedDaemonReload string `json:"NeedDaemonReload,omitempty"`
}

func (m *service) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	if m.Sleep+m.Pattern+m.Runlevel+m.Arguments != "" {
		c.Warn(`"sleep", "pattern", "runlevel" and "arguments" are ignored with systemd, as in Ansible: remove them`)
	}
	return m.systemd.Run(ctx, c)
}

func (m *systemd) Validate() error {
	aboutUnit := m.State != "" || m.Enabled != nil || m.Masked != nil
	switch {
	case aboutUnit && m.Name == "":
		return errors.New(`the "name" parameter is required with "state", "enabled" or "masked"`)
	case strings.ContainsAny(m.Name, "*?["):
		return fmt.Errorf("name: %q is a pattern; specify one unit, or use a loop", m.Name)
	}
	return nil
}

func (m *systemd) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r := &unitResult{}
	if err := m.reloadDaemon(ctx, c); err != nil {
		return nil, err
	}
	if m.Name == "" {
		return r, nil
	}
	unit, err := c.Host.Unit(ctx, m.Name)
	if err != nil {
		return nil, err
	}
	r.Name, r.Status = &m.Name, unitStatus{
		unit.Name, unit.LoadState, unit.ActiveState, unit.SubState, unit.UnitFileState, strconv.Itoa(unit.MainPID),
		unit.InvocationID, unit.FragmentPath, strings.Join(unit.DropIns, " "), yesNo(unit.NeedsReload),
	}
	if unit, err = m.ensureMasked(ctx, c, r, unit); err != nil {
		return nil, err
	}
	if r.Status.LoadState == "not-found" && (m.Enabled != nil || m.State != "") {
		//nolint:revive,staticcheck // playbooks match Ansible's wording in failed_when
		return nil, modules.Hint(fmt.Errorf("Could not find the requested service %s: host", m.Name),
			"check the name; with --check, a unit that an earlier task would install does not exist yet")
	}
	if err := m.ensureEnabled(ctx, c, r, unit); err != nil {
		return nil, err
	}
	return r, c.Make(ctx, &r.Result, m.stateChange(r, unit))
}

// reloadDaemon runs daemon-reload or daemon-reexec. Neither counts as a change.
func (m *systemd) reloadDaemon(ctx context.Context, c *module.Call) error {
	if c.Check {
		return nil
	}
	if m.Reload {
		bounded, cancel := context.WithTimeout(ctx, commandTimeout)
		defer cancel()
		if err := c.Host.Job(bounded, "", "daemon-reload"); err != nil {
			return err
		}
	}
	if m.Reexec {
		_, err := commandOutput(ctx, c, "systemctl", "daemon-reexec")
		return err
	}
	return nil
}

// systemctlChange enables, disables, masks or unmasks a unit. Unlike the D-Bus API, systemctl also updates the links of
// a SysV init script.
func (m *systemd) systemctlChange(c *module.Call, subcommand string) *modules.Change {
	return commandChange(subcommand, newCommand(c, append(appendIf([]string{"systemctl", subcommand}, m.Force, "--force"),
		"--", m.Name)...))
}

// ensureMasked masks or unmasks the unit, and returns its new state.
func (m *systemd) ensureMasked(ctx context.Context, c *module.Call, r *unitResult, unit *modules.Unit) (*modules.Unit,
	error) {
	if m.Masked == nil || *m.Masked == (cmp.Or(unit.UnitFileState, unit.LoadState) == "masked") {
		return unit, nil
	}
	subcommand := "unmask"
	if *m.Masked {
		subcommand = "mask"
	}
	if err := c.Make(ctx, &r.Result, m.systemctlChange(c, subcommand)); err != nil {
		return nil, err
	}
	return c.Host.Unit(ctx, m.Name)
}

func (m *systemd) ensureEnabled(ctx context.Context, c *module.Call, r *unitResult, unit *modules.Unit) error {
	if r.Enabled = m.Enabled; m.Enabled == nil {
		return nil
	}
	enabled := unit.UnitFileState == "enabled" || unit.UnitFileState == "static"
	if unit.UnitFileState == "generated" { // may come from an init script, whose state systemd does not track
		_, err := commandOutput(ctx, c, "systemctl", "is-enabled", "--", m.Name)
		enabled = err == nil
	}
	switch {
	case enabled == *m.Enabled:
		return nil
	case enabled:
		return c.Make(ctx, &r.Result, m.systemctlChange(c, "disable"))
	}
	return c.Make(ctx, &r.Result, m.systemctlChange(c, "enable"))
}

// stateChange returns the required start, stop, restart or reload, or nil.
func (m *systemd) stateChange(r *unitResult, unit *modules.Unit) *modules.Change {
	if m.State == "" {
		return nil
	}
	r.State = "started"
	subcommand := strings.TrimSuffix(m.State, "ed")
	switch {
	case m.State == "stopped":
		if r.State, subcommand = m.State, "stop"; !unit.Running() {
			return nil
		}
	case !unit.Running() || unit.ActiveState == "deactivating":
		subcommand = "start"
	case m.State == "started":
		return nil
	}
	job := subcommand
	if m.NoBlock {
		job += "-no-block"
	}
	return &modules.Change{Summary: subcommand, Deadline: commandTimeout, Apply: func(ctx context.Context,
		h modules.Host) error {
		return h.Job(ctx, m.Name, job)
	}}
}
