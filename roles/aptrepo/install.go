package aptrepo

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/runner"
)

// installAll installs, in one step, the packages of all roles that this run applies to the host.
func installAll(ctx context.Context, t *runner.Target) error {
	list, err := t.Installations(ctx)
	var together apt.Together
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		// A role rejects the host. Let each role install its own packages, so that the run fails at that role.
		t.Skip(ctx, together.String(), "each role installs its own, since one cannot: "+err.Error())
		return nil
	}
	for _, m := range list {
		packages, ok := m.(apt.Packages)
		if !ok {
			return fmt.Errorf("%s is not a package installation", m)
		}
		together = append(together, packages)
	}
	if len(together) == 0 {
		return nil
	}
	timer, err := t.Unit(ctx, tools.LogrotateTimer)
	if err != nil {
		return err
	}
	// The role logging wants it on every host, unless an administrator has masked its timer. Tags may skip that role.
	if timer.LoadState == "not-found" && !t.Tagged {
		together = append(together, apt.Packages{Optional: []string{tools.Logrotate}})
	}
	return t.Ensure(ctx, together)
}
