package pki

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Ensure makes the certificates that a role claims on this host, and renews them. The
// role calls it when the users exist that own the keys, and before its service needs
// them. With TLS between members, pgrun's own comes too: a run may leave this role out.
func Ensure(ctx context.Context, t *runner.Target, role string) error {
	r := runner.Section[*Role](t.View)
	var list []runner.Certificate
	for _, claims := range t.Host.Claims {
		if claims.Role == role || claims.Role == Name {
			list = append(list, claims.Certificates...)
		}
	}
	return r.ensure(ctx, t, role, list)
}

// ensure makes certificates of this host for a role.
func (r *Role) ensure(ctx context.Context, t *runner.Target, role string, list []runner.Certificate) error {
	if len(list) == 0 {
		return nil
	}
	if err := r.check(ctx, t); err != nil {
		return err
	}
	now, err := r.stage(ctx, t.View, t)
	if err != nil {
		return err
	}
	steps := []modules.Module{
		modules.Directory{Path: string(FolderOf(t.View)), Attributes: modules.Root(0o755)},
		known(t.View, now.trusted),
	}
	for _, c := range list {
		w := r.wanted(t.View, c, now.signs)
		// An authority that fails is asked once: the controller answers as many requests as the
		// host has certificates.
		w.late = c.Purpose == own && role != Name
		steps = append(steps, w.steps(t)...)
	}
	return t.Ensure(ctx, steps...)
}

// steps make the key and the certificate for a purpose.
func (w wanted) steps(t *runner.Target) []modules.Module {
	return []modules.Module{w.keyStep(), w.step(t)}
}
