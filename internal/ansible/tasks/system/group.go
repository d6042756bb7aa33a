package system

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/userdb"
)

type group struct {
	Name      string `param:"name,required"`
	State     string `param:"state" choices:"present,absent"`
	GID       *int   `param:"gid"`
	System    bool   `param:"system"`
	NonUnique bool   `param:"non_unique"`
	Force     bool   `param:"force"`
}

type groupResult struct {
	module.Result
	Name   string `json:"name"`
	State  string `json:"state"`
	GID    *int   `json:"gid,omitempty"`
	System *bool  `json:"system,omitempty"`
}

func (m *group) Validate() error {
	if m.NonUnique && m.GID == nil {
		return errors.New(`non_unique needs the "gid" parameter`)
	}
	return nil
}

func (m *group) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r := &groupResult{Name: m.Name, State: m.State}
	have, err := m.find(ctx, c)
	if err != nil {
		return nil, err
	}
	if why, argv := m.planCommand(have); why != "" {
		if err := c.Make(ctx, &r.Result, commandChange(why, newCommand(c, append(argv, "--", m.Name)...))); err != nil {
			return nil, err
		}
		have, err = m.find(ctx, c)
	}
	if have != nil {
		r.GID, r.System = &have.GID, &m.System
	}
	return r, err
}

func (m *group) find(ctx context.Context, c *module.Call) (*userdb.Group, error) {
	groups, err := userdb.ReadGroups(ctx, c.Host)
	if at := slices.IndexFunc(groups, func(g userdb.Group) bool { return g.Name == m.Name }); at >= 0 {
		return &groups[at], nil
	}
	return nil, err
}

func (m *group) planCommand(have *userdb.Group) (why string, argv []string) {
	number := appendIf(appendIf(nil, m.GID != nil, "--gid", formatOptional(m.GID, strconv.Itoa)), m.NonUnique,
		"--non-unique")
	switch {
	case m.State == absent && have == nil:
	case m.State == absent:
		return present, appendIf([]string{"groupdel"}, m.Force, "--force")
	case have == nil:
		return absent, append(appendIf([]string{"groupadd"}, m.System, "--system"), number...)
	case m.GID != nil && *m.GID != have.GID:
		return "gid is " + strconv.Itoa(have.GID), append([]string{"groupmod"}, number...)
	}
	return "", nil
}
