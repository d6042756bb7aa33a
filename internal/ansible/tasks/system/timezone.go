package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

const (
	localtimePath = "/etc/localtime"
	zoneinfoDir   = "/usr/share/zoneinfo/"
)

type timezone struct {
	Name  string `param:"name"`
	Clock string `param:"hwclock|rtc" choices:"local,UTC"`
}

func (m *timezone) Validate() error {
	switch {
	case m.Name+m.Clock == "":
		return errors.New(`timezone needs "name" or "hwclock"`)
	case m.Name != "" && !fs.ValidPath(m.Name):
		return fmt.Errorf("name: %q is not a time zone such as Europe/Berlin", m.Name)
	}
	return nil
}

func (m *timezone) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r := &module.Result{}
	if m.Name != "" {
		if err := m.ensureZone(ctx, c, r); err != nil {
			return nil, err
		}
	}
	if m.Clock == "" {
		return r, nil
	}
	adjtime, err := modules.ReadText(ctx, c.Host, "/etc/adjtime")
	if err != nil {
		return nil, err
	}
	if local := m.Clock == "local"; local != strings.Contains(adjtime, "\nLOCAL") {
		set := newCommand(c, "timedatectl", "set-local-rtc", yesNo(local))
		err = c.Make(ctx, r, commandChange("the hardware clock is not "+m.Clock, set))
	}
	return r, err
}

func (m *timezone) ensureZone(ctx context.Context, c *module.Call, r *module.Result) error {
	zone, err := modules.Lookup(ctx, c.Host, zoneinfoDir+m.Name)
	if zone == nil || zone.Mode.IsDir() {
		return cmp.Or(err, fmt.Errorf("there is no time zone %q in %s: check the name, and that tzdata is installed",
			m.Name, zoneinfoDir))
	}
	link, err := modules.Lookup(ctx, c.Host, localtimePath)
	if err != nil {
		return err
	}
	current := "UTC"
	if link != nil {
		_, current, _ = strings.Cut(link.Target, zoneinfoDir)
	}
	if current == m.Name {
		return nil
	}
	return c.Make(ctx, r, &modules.Change{
		Summary: "the time zone is " + cmp.Or(current, "unknown"),
		Apply:   func(ctx context.Context, _ modules.Host) error { return m.setZone(ctx, c) },
	})
}

// setZone prefers timedatectl, which notifies running services, but needs D-Bus.
func (m *timezone) setZone(ctx context.Context, c *module.Call) error {
	if _, err := commandOutput(ctx, c, "timedatectl"); err == nil {
		_, err = commandOutput(ctx, c, "timedatectl", "set-timezone", m.Name)
		return err
	}
	if err := c.Host.WriteFile(ctx, modules.Content{Path: "/etc/timezone", Data: []byte(m.Name + "\n")}); err != nil {
		return err
	}
	return c.Host.Link(ctx, localtimePath, zoneinfoDir+m.Name)
}
