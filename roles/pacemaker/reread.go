package pacemaker

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// refuseAnotherKey refuses to change the key on some balancers only: the others could no
// longer read their messages, take them for lost, and switch them off.
func (r *Role) refuseAnotherKey(ctx context.Context, o *runner.Observer) error {
	missing := o.Unreached(o.Group("balancers"))
	now, err := o.ReadFile(ctx, keyPath, modules.MaxFile)
	if len(missing) == 0 || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if wanted, err := r.key(o.View); err != nil || wanted == string(now) {
		return err
	}
	return runner.Refusing("pacemaker.secret has changed, and this run does not reach %s", strings.Join(missing, ", ")).
		Because("balancers with different secrets take each other for lost").Next("run site.yml on all balancers at once")
}

// reread has corosync read its files again, if they have changed. It reads them on all
// balancers at once, so all must have the same.
func (r *Role) reread(ctx context.Context, t *runner.Target) error {
	unit := r.service(t.View).Unit
	due, err := unit.Check(ctx, t)
	if err != nil || due == nil {
		return err
	}
	if missing := t.Unreached(t.Group("balancers")); len(missing) > 0 {
		return runner.Refusing("corosync keeps its former settings, since this run does not reach %s",
			strings.Join(missing, ", ")).
			Because("balancers with different ones take each other for lost").Next("run site.yml on all balancers at once")
	}
	return t.Ensure(ctx, unit)
}
