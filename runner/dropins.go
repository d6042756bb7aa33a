package runner

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/host/dropin"
	"github.com/pgrun/pgrun/modules"
)

// warnOfConflicts warns if a module's file is one of pgrun's drop-ins, and it and another file override each other.
func (t *Target) warnOfConflicts(ctx context.Context, m modules.Module) {
	var file, content string
	switch m := m.(type) {
	case modules.File:
		file, content = m.Path, m.Content
	case modules.Sysctl:
		file = "/etc/sysctl.d/" + m.Name + ".conf"
		for _, key := range slices.Sorted(maps.Keys(m.Values)) {
			content += key + "=" + m.Values[key] + "\n"
		}
	}
	// A unit's drop-ins are compared in its service's step.
	if content == "" || !dropin.IsCompared(file) || strings.HasPrefix(file, "/etc/systemd/system/") {
		return
	}
	for _, conflict := range t.findConflicts(ctx, file, content) {
		t.Warn("%s", conflict)
	}
}

// warnOfUnitDropIn names somebody else's drop-in for a unit, and the settings in which it competes with pgrun's.
func (t *Target) warnOfUnitDropIn(ctx context.Context, m modules.Service, foreign string) {
	unit := linux.UnitName(m.Name)
	var effects []string
	for _, conflict := range t.findConflicts(ctx, path.Join("/etc/systemd/system", unit+".d", "pgrun.conf"), "") {
		if conflict.Winner == foreign || conflict.Loser == foreign {
			effects = append(effects, conflict.Effect())
		}
	}
	t.Warn("%s on %s has the drop-in %s, which pgrun did not write: %s; remove it if it is not needed, and run "+
		"`systemctl daemon-reload`", unit, t.Host.Name, foreign,
		cmp.Or(strings.Join(effects, "; "), "it overrides none of pgrun's settings, but can change how the service runs"))
}

// findConflicts only warns of an error, since a file that is not pgrun's must not fail the run.
func (t *Target) findConflicts(ctx context.Context, file, content string) []dropin.Conflict {
	conflicts, err := dropin.FindConflicts(ctx, t, file, content)
	if err != nil && ctx.Err() == nil {
		t.Warn("cannot determine whether %s is in force: %v", file, err)
	}
	return conflicts
}
