package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

type sysctl struct {
	Name         string      `param:"name|key,required"`
	Value        string      `param:"value|val"`
	State        string      `param:"state" choices:"present,absent"`
	File         module.Path `param:"sysctl_file"`
	Set          bool        `param:"sysctl_set"`
	Reload       bool        `param:"reload"`
	IgnoreErrors bool        `param:"ignoreerrors"`
}

// sysctlRefusal matches errors after which sysctl may still exit with 0.
var sysctlRefusal = regexp.MustCompile(`(?m)^sysctl: setting key "[^"]+": (Invalid argument|Read-only file system)$`)

func newSysctl() module.Module {
	return &sysctl{State: present, File: "/etc/sysctl.conf", Reload: true}
}

func (m *sysctl) Validate() error {
	switch name := strings.TrimSpace(m.Name); {
	case name == "" || strings.ContainsAny(name, "=\n") || strings.Contains(name, ".."):
		return fmt.Errorf("name: %q is not a kernel parameter", m.Name)
	case m.State == present && m.wantedValue() == "":
		return errors.New(`state "present" needs the "value" parameter`)
	case strings.Contains(m.wantedValue(), "\n"):
		return errors.New("value: must not contain more than one line")
	}
	return nil
}

func (m *sysctl) wantedValue() string {
	switch strings.ToLower(m.Value) {
	case "true", "yes", "on", "y", "t":
		return "1"
	case "false", "no", "off", "n", "f":
		return "0"
	}
	return strings.TrimSpace(m.Value)
}

func (m *sysctl) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r := &module.Result{}
	m.Name = strings.TrimSpace(m.Name)
	file, err := resolveSymlinks(ctx, c.Host, string(m.File))
	if err != nil {
		return nil, err
	}
	before, err := modules.ReadText(ctx, c.Host, file)
	if err != nil {
		return nil, err
	}
	live, _ := modules.ReadText(ctx, c.Host, linux.SysctlPath(m.Name)) // an unreadable value counts as different
	drifts := m.State == present && !slices.Equal(strings.Fields(live), strings.Fields(m.wantedValue()))
	// Set the live value first, so that a value that the kernel rejects is not saved in the file.
	if drifts && m.Set {
		if err := c.Make(ctx, r, m.sysctlChange(c, "not live", "-w", m.Name+"="+m.wantedValue())); err != nil {
			return nil, err
		}
	}
	if after, differs := m.editConfig(before); differs {
		if err := c.Ensure(ctx, r, modules.File{Path: file, Content: after}); err != nil {
			return nil, err
		}
	}
	if m.Reload && (r.Changed || drifts) {
		err = c.Make(ctx, r, m.sysctlChange(c, "reload", "-p", file))
	}
	return r, err
}

func (m *sysctl) sysctlChange(c *module.Call, why string, args ...string) *modules.Change {
	program := newCommand(c, append(appendIf([]string{"sysctl"}, m.IgnoreErrors, "-e"), args...)...)
	return &modules.Change{Summary: why, Apply: func(ctx context.Context, h modules.Host) error {
		result, err := h.Exec(ctx, program)
		if err != nil {
			return modules.Hint(err, `check the "name" and "value" parameters, and that the procps package is installed`)
		}
		if refusal := sysctlRefusal.Find(result.Stderr); refusal != nil {
			return modules.Hint(errors.New(string(refusal)), "check the value; if this host is a container, set the value on "+
				"the machine that runs the container")
		}
		return nil
	}}
}

// editConfig returns the file as Ansible writes it: key=value without spaces, and only the first line of each key.
func (m *sysctl) editConfig(before string) (after string, differs bool) {
	var lines []string
	places := map[string]int{}
	have := ""
	for _, line := range lists.Lines(before) {
		line = strings.TrimSpace(line)
		key, setting, ok := strings.Cut(line, "=")
		if !ok || strings.ContainsAny(line[:1], "#;") {
			lines = append(lines, line)
			continue
		}
		key, setting = strings.TrimSpace(key), strings.TrimSpace(setting)
		if _, seen := places[key]; !seen {
			places[key], lines = len(lines), append(lines, key+"="+setting)
		}
		if key == m.Name {
			have = setting
		}
	}
	at, existing := places[m.Name]
	switch {
	case m.State == absent && existing:
		return joinLines(slices.Delete(lines, at, at+1)), true
	case m.State == absent:
		return before, false
	case !existing:
		at, lines = len(lines), append(lines, "")
	}
	lines[at] = m.Name + "=" + m.wantedValue()
	return joinLines(lines), have != m.wantedValue()
}
