// Package valkey is the role of LIBRARY.md: a Valkey server on each host of the group cache.
package valkey

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

const configPath = "/etc/valkey/valkey.conf"

// Role is the section `valkey` of the inventory.
type Role struct {
	Port     int           `yaml:"port" description:"The TCP port for clients."`
	Password config.Secret `yaml:"password" description:"The password of clients. Required."`
}

// Entry registers the role, with its defaults.
func Entry() runner.Entry {
	return runner.Entry{Name: "valkey", Group: "cache", New: func() runner.Role { return &Role{Port: 6379} }}
}

// Validate runs before any host is contacted.
func (r *Role) Validate(v *runner.View) {
	if !r.Password.IsSet() {
		v.Problem("password", "is missing: set it, for example to !file secrets/valkey")
	}
}

// ValidateSecrets runs once the secrets have been read.
func (r *Role) ValidateSecrets(v *runner.View) {
	if strings.ContainsAny(r.Password.Reveal(), "'\\\r\n") {
		v.Problem("password", "has an apostrophe, a backslash or a line break: choose another")
	}
}

// Claims lets the firewall open the port, and preflight check that it is free.
func (r *Role) Claims(*runner.View) runner.Claims {
	port := runner.Port{Number: r.Port, Key: "port", What: "Valkey", Unit: unit().Name, Groups: []string{"all"}}
	return runner.Claims{Ports: []runner.Port{port}, Units: []string{unit().Name}}
}

func unit() modules.Service {
	return modules.Service{Name: "valkey-server.service", Restart: []string{configPath}}
}

// Apply starts the server if it is stopped. It never restarts it.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	text := fmt.Sprintf("bind %s\nport %d\nrequirepass '%s'\ndir /var/lib/valkey\n",
		t.Host.Address, r.Port, r.Password.Reveal())
	return t.Ensure(ctx,
		apt.Packages{Names: []string{"valkey-server"}},
		modules.File{Path: configPath, Content: text,
			Attributes: modules.Attributes{Owner: "root", Group: "valkey", Mode: 0o640}},
		unit(),
	)
}

// Actions are what the role does on demand.
func (r *Role) Actions() []runner.Action {
	return []runner.Action{
		{Name: "restart", OneByOne: true, Restarts: true, Due: findChanges, Before: requireRunning, Gate: r.requireAnswer,
			Do: restart},
		{Name: runner.ActionStatus, Show: showStatus},
	}
}

func findChanges(ctx context.Context, o *runner.Observer) (why string, err error) {
	_, changed, err := unit().Stale(ctx, o)
	if len(changed) > 0 {
		why = strings.Join(changed, ", ") + " has changed"
	}
	return why, err
}

func requireRunning(ctx context.Context, o *runner.Observer) error {
	u, err := o.Unit(ctx, unit().Name)
	if err != nil || u.Running() {
		return err
	}
	return runner.Refusing("Valkey on %s is not running", o.Host.Name).
		Because("a restart would hide why it has stopped").
		Next("run `pgrun status`")
}

// requireAnswer asks the server itself: a unit is running for a moment even if its configuration is wrong.
func (r *Role) requireAnswer(ctx context.Context, o *runner.Observer) error {
	address := net.JoinHostPort(o.Host.Address.String(), strconv.Itoa(r.Port))
	_, err := o.Get(ctx, modules.Request{URL: "tcp://" + address})
	return err
}

func restart(ctx context.Context, t *runner.Target) error {
	t.Plan(0, "Valkey restarts")
	return t.Ensure(ctx, modules.Restart{Service: unit(), Why: "its configuration has changed"})
}

func showStatus(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	u, err := o.Unit(ctx, unit().Name)
	if err != nil {
		return status, err
	}
	status.Add("state", u.ActiveState)
	if !u.Running() {
		cure := advice.Format("to start it, run `pgrun site.yml -l %s`; or, to see why it stopped, "+
			"run `sudo journalctl -u valkey-server` on %[1]s", o.Host.Name)
		down := runner.Finding{Code: "valkey-down", Kind: runner.FaultDown, Broken: true}
		status.AddFindings(down.Cure("Valkey is not running", cure).Explain("Its unit is %s.", u.ActiveState))
	}
	return status, nil
}
