package pgbouncer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/roles/pgbouncer/internal/ini"
	"github.com/pgrun/pgrun/runner"
)

// Parameters maps the names of PgBouncer's settings to strings, numbers or booleans. [Role] has a pointer to it, and so
// stays comparable.
type Parameters map[string]any

// parseParameters returns the valid parameters in order, and the errors of the others by name. Null sets nothing.
func (r *Role) parseParameters() (valid []ini.Setting, invalid map[string]error) {
	if r.Parameters == nil {
		return nil, nil
	}
	invalid = map[string]error{}
	for _, name := range slices.Sorted(maps.Keys(*r.Parameters)) {
		switch value := (*r.Parameters)[name]; value.(type) {
		case nil:
		case string, int, float64, bool:
			s, err := ini.Parse(name, fmt.Sprint(value))
			if err != nil {
				invalid[name] = err
				continue
			}
			valid = append(valid, s)
		default:
			invalid[name] = errors.New(`must be a string, a number, true or false: write a list as "a, b"`)
		}
	}
	return valid, invalid
}

func (r *Role) listParameters() []ini.Setting {
	valid, _ := r.parseParameters() // Validate reports the others
	return valid
}

func (r *Role) validateParameters(v *runner.View) {
	valid, invalid := r.parseParameters()
	for _, name := range slices.Sorted(maps.Keys(invalid)) {
		v.Problem("parameters."+name, "%v", invalid[name])
	}
	for _, s := range valid {
		warnOfShortTimeout(v, s)
	}
}

// startupComments puts the parameters that a reload ignores into the unit, so that changing one triggers a restart.
func (r *Role) startupComments() string {
	var text strings.Builder
	for _, s := range r.listParameters() {
		if s.NeedsRestart() {
			fmt.Fprintf(&text, "# It reads %s = %s when it starts.\n", s.Name, s.Value)
		}
	}
	return text.String()
}

// refuseNewerParameters refuses a parameter that the installed version lacks, or else the one that apt offers.
func (r *Role) refuseNewerParameters(ctx context.Context, o *runner.Observer) error {
	if len(r.listUsers()) > 0 {
		version, err := findVersion(ctx, o)
		if err != nil {
			return err
		}
		if versions.Older(version, "1.24") {
			return runner.Refusing("pgbouncer.roles needs PgBouncer 1.24 or later, but that of %s is %s", o.Host.Name, version).
				Next("set the mode in pgbouncer.databases until PgBouncer is upgraded")
		}
	}
	for _, s := range r.listParameters() {
		if s.MinVersion() == "" {
			continue
		}
		version, err := findVersion(ctx, o)
		if err != nil {
			return err
		}
		if versions.Older(version, s.MinVersion()) {
			return runner.Refusing("pgbouncer.parameters.%s needs PgBouncer %s or later, but that of %s is %s",
				s.Name, s.MinVersion(), o.Host.Name, version).
				Because("PgBouncer does not start with a setting that it does not know").
				Next("remove the parameter until PgBouncer is upgraded")
		}
	}
	return nil
}

// versionSteps repeats that check after the installation, since apt may have had no package lists before.
func (r *Role) versionSteps(o *runner.Observer) []modules.Module {
	if r.Parameters == nil && r.Roles == nil {
		return nil
	}
	return []modules.Module{modules.Func{Name: "parameters that PgBouncer knows",
		Find: func(ctx context.Context, _ modules.Reader) (*modules.Change, error) {
			return nil, r.refuseNewerParameters(ctx, o)
		}}}
}

func findVersion(ctx context.Context, o *runner.Observer) (string, error) {
	version, err := apt.InstalledVersion(ctx, o, Name)
	if err != nil {
		return "", err
	}
	if version == "" {
		return aptrepo.Offered(ctx, o, Name)
	}
	return version, nil
}
