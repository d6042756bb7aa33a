package system

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

type serviceFacts struct{}

type serviceFact struct {
	Name   string `json:"name"`
	State  string `json:"state"`
	Status string `json:"status,omitempty"`
	Source string `json:"source"`
}

type servicesByName map[string]*serviceFact

type serviceFactsResult struct {
	module.Result
	Facts struct {
		Services servicesByName `json:"services"`
	} `json:"ansible_facts"`
}

var initScriptState = regexp.MustCompile(`(?m)^ *\[ ([-+]) \] +(.+)$`)

func (*serviceFacts) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r, services := &serviceFactsResult{}, servicesByName{}
	r.Facts.Services = services
	// Init scripts are optional, and "service" is not on an ordinary user's PATH.
	scripts, _ := commandOutput(ctx, c, "/usr/sbin/service", "--status-all")
	for _, found := range initScriptState.FindAllStringSubmatch(scripts, -1) {
		services[found[2]] = &serviceFact{Name: found[2], State: formatRunning(found[1] == "+"), Source: "sysv"}
	}
	if err := services.addLoadedUnits(ctx, c); err != nil {
		return nil, err
	}
	return r, services.addUnitFiles(ctx, c)
}

func formatRunning(running bool) string {
	if running {
		return "running"
	}
	return "stopped"
}

// isUnusable reports whether a state matters more than whether the unit is enabled.
func isUnusable(state string) bool {
	return state == "not-found" || state == "masked" || state == "failed"
}

func listServices(ctx context.Context, c *module.Call, subcommand string, columns int) (rows [][]string, err error) {
	listed, err := commandOutput(ctx, c, "systemctl", subcommand, "--type=service", "--all", "--plain", "--no-legend")
	for line := range strings.Lines(listed) {
		if fields := strings.Fields(line); len(fields) >= columns {
			rows = append(rows, fields)
		}
	}
	return rows, err
}

func (services servicesByName) addLoadedUnits(ctx context.Context, c *module.Call) error {
	rows, err := listServices(ctx, c, "list-units", 4)
	for _, row := range rows {
		name, load, status, sub := row[0], row[1], row[2], row[3]
		if isUnusable(load) {
			status = load
		}
		services[name] = &serviceFact{name, formatRunning(sub == "running"), status, "systemd"}
	}
	return err
}

func (services servicesByName) addUnitFiles(ctx context.Context, c *module.Call) error {
	rows, err := listServices(ctx, c, "list-unit-files", 2)
	if err != nil {
		return err
	}
	var unloaded []string
	for _, row := range rows {
		if name, status := row[0], row[1]; services[name] == nil {
			services[name] = &serviceFact{name, "unknown", status, "systemd"}
			unloaded = appendIf(unloaded, !strings.HasSuffix(name, "@.service"), name) // a template has no state
		} else if !isUnusable(services[name].Status) {
			services[name].Status = status
		}
	}
	show := []string{"systemctl", "show", "--property=ActiveState", "--value", "--"}
	shown, err := commandOutput(ctx, c, append(show, unloaded...)...)
	if states := strings.Fields(shown); len(states) == len(unloaded) {
		for at, name := range unloaded {
			services[name].State = states[at]
		}
	}
	return err
}
