package system

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

type hostname struct {
	Name string `param:"name,required"`
	Use  string `param:"use" choices:"systemd,debian"` // both mean hostnamectl
}

type hostnameResult struct {
	module.Result
	Name  string           `json:"name"`
	Facts module.Hostnames `json:"ansible_facts"`
}

var validHostname = regexp.MustCompile(`^\w[\w.-]{0,63}$`)

func (m *hostname) Validate() error {
	if !validHostname.MatchString(m.Name) {
		return fmt.Errorf("name: %q is not a host name: use at most 64 letters, digits, dots and hyphens", m.Name)
	}
	return nil
}

func (m *hostname) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r := &hostnameResult{Name: m.Name}
	// The static name comes first, because systemd ignores a transient name that differs from it.
	if err := m.ensureName(ctx, c, r, "/etc/hostname", "--pretty", "--static"); err != nil {
		return nil, err
	}
	if err := m.ensureName(ctx, c, r, "/proc/sys/kernel/hostname", "--transient"); err != nil {
		return nil, err
	}
	hosts, err := modules.ReadText(ctx, c.Host, "/etc/hosts")
	r.Facts = module.FindHostnames(m.Name, hosts)
	return r, err
}

func (m *hostname) ensureName(ctx context.Context, c *module.Call, r *hostnameResult, file string,
	options ...string) error {
	current, err := modules.ReadText(ctx, c.Host, file)
	if err != nil {
		return err
	}
	if slices.Contains(lists.Lines(current), m.Name) {
		return nil
	}
	set := newCommand(c, slices.Concat([]string{"hostnamectl"}, options, []string{"set-hostname", m.Name})...)
	return c.Make(ctx, &r.Result, commandChange(fmt.Sprintf("%s has %q", file, strings.TrimSpace(current)), set))
}
