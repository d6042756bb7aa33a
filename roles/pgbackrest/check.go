package pgbackrest

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// refuseHost refuses in the checks what Apply would, where a look at the host is enough.
func (r *Role) refuseHost(ctx context.Context, t *runner.Target) error {
	if t.Tagged { // tags may leave the role out
		return nil
	}
	if err := r.refuseUnmounted(ctx, t); err != nil {
		return err
	}
	if t.Host.Guest() {
		if err := r.refuseGuest(ctx, t); err != nil {
			return err
		}
	}
	if !t.Host.In(group) {
		return nil
	}
	accounts, err := modules.Accounts(ctx, t)
	if err != nil {
		return err
	}
	// A user that is still to be made may get the number that the folder has.
	if slices.ContainsFunc(accounts, func(a modules.Account) bool { return a.Name == layoutOf(t.View).User() }) {
		if err := r.refuseToTake(ctx, t); err != nil {
			return err
		}
	}
	_, err = r.firstFolders(ctx, t)
	return err
}

// refuseGuest also asks for the installation: on other hosts apt_repo does, which a guest does not have.
func (r *Role) refuseGuest(ctx context.Context, t *runner.Target) error {
	if err := r.refuseOpenParents(ctx, t); err != nil {
		return err
	}
	if _, err := r.Installation(ctx, t.Observer); err != nil {
		return err
	}
	return service.RefuseWithoutOwner(ctx, t.Observer, packages(t.View))
}
