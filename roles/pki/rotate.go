package pki

import (
	"bytes"
	"context"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// NextPath is a file that has only the next authority, while that replaces the old one.
// With it a host finds out whether a service shows its new certificate.
const NextPath = folder + "/next.crt"

// Procedures has the rotation. It keeps no journal: each host's certificates tell how far it is, and the
// cluster serves at every step.
func (*Role) Procedures() []runner.Procedure {
	return []runner.Procedure{{Name: "rotate-ca", Playbook: "rotate-ca.yml", Scope: runner.AllHosts, Steps: []runner.Step{
		{Role: Name, Action: "replaceable"}, {Role: "pgmonitor", Action: "introduce", Scope: runner.OnWatchers},
		{Role: Name, Action: "introduce"}, {Role: "etcd", Action: "reread"},
		{Role: Name, Action: "sign", Scope: runner.MaySign},
		{Role: Name, Action: "forget"}, {Role: "pgmonitor", Action: "forget", Scope: runner.OnWatchers},
	}}}
}

// rotation returns the actions of rotate-ca.yml. Each does nothing where it is already done,
// so the next run continues one that was interrupted.
func (r *Role) rotation() []runner.Action {
	type do = func(context.Context, *runner.Target) error
	step := func(act do) do {
		return func(ctx context.Context, t *runner.Target) error {
			if len(t.Host.Certificates()) == 0 {
				return nil
			}
			if err := r.complete(ctx, t); err != nil {
				return err
			}
			return act(ctx, t)
		}
	}
	return []runner.Action{
		{Name: "replaceable", Unanimous: true, Needs: r.needsNext, Do: r.complete},
		{Name: "introduce", Unanimous: true, Do: step(r.introduce)},
		{Name: "sign", Unanimous: true, Do: step(r.signAnew)},
		{Name: "forget", Unanimous: true, Do: step(r.forget)},
	}
}

// NextAuthority returns the certificate of the authority that replaces the present one.
func (r *Role) NextAuthority() string { return string(r.NextCertificate) }

// validateNext reports what is wrong with the next authority.
func (r *Role) validateNext(v *runner.View) {
	switch {
	case r.NextCertificate == "" && r.following().signs():
		v.Problem("next_certificate", "is missing: write the certificate of the authority that is to sign, or take next_key and next_sign_command out too")
	case r.NextCertificate == "":
	default:
		r.following().validateSigner(v)
		r.validateAuthorities(v, "next_certificate", r.NextCertificate)
		current, _ := certificates(string(r.CACertificate))
		if next, err := r.next(); err == nil && len(current) > 0 && bytes.Equal(current[0].Raw, next.authority.Raw) {
			v.Problem("next_certificate", "is the first certificate of ca_certificate already: take next_certificate and next_key out")
		}
	}
}

func (r *Role) needsNext(v *runner.View) {
	switch {
	case !r.On():
		v.Problem("ca_certificate", "is missing, so there is no authority to replace: write ca_certificate and ca_key, and run site.yml")
	case r.NextCertificate == "":
		v.Problem("next_certificate", "is missing: `pgrun init --next` makes the authority that replaces this one, and says what to write")
	}
}

// complete refuses to begin, or to go on, while a host is missing that would not learn of the
// next authority.
func (r *Role) complete(ctx context.Context, t *runner.Target) error {
	if missing := absent(t.Observer); len(missing) > 0 {
		return runner.Refusing("pki: the authority is being replaced, and %s cannot be reached", strings.Join(missing, ", ")).
			Because("the other hosts would later refuse its certificates").
			Next("bring it back, or take it out of the cluster (remove-node.yml)").Next("run rotate-ca.yml again")
	}
	return r.refuseNewcomer(ctx, t)
}

// introduce makes the next authority known to this host. No service shows a certificate of it
// yet.
func (r *Role) introduce(ctx context.Context, t *runner.Target) error {
	next, err := r.next()
	if err != nil {
		return err
	}
	text, list, err := trusted(ctx, t.View, t)
	if err != nil {
		return err
	}
	if !contains(list, next.authority) {
		text = r.both()
	}
	return t.Ensure(ctx, known(t.View, text))
}

// signAnew has the next authority sign the certificates of this host.
func (r *Role) signAnew(ctx context.Context, t *runner.Target) error {
	next, err := r.next()
	if err != nil {
		return err
	}
	text, _, err := trusted(ctx, t.View, t)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, c := range t.Host.Certificates() {
		steps = append(steps, r.wanted(t.View, c, next).steps(t)...)
	}
	// This file is last: a reload waits until the services show what it says.
	if text != string(r.NextCertificate) {
		steps = append(steps, modules.File{Path: FolderOf(t.View).Certificate("next"), Content: string(r.NextCertificate), Attributes: modules.Root(0o644)})
	}
	return t.Ensure(ctx, steps...)
}

// forget removes the old authority. By now all services show certificates of the next one.
func (r *Role) forget(ctx context.Context, t *runner.Target) error {
	err := t.Ensure(ctx, known(t.View, string(r.NextCertificate)), modules.File{Path: FolderOf(t.View).Certificate("next"), Absent: true})
	if err == nil && !t.Check {
		t.Warn("the next authority has replaced the old one. Now put its certificate and key (or sign_command) in the place of ca_certificate and ca_key (pki), " +
			"and take next_certificate and next_key out of the inventory: site.yml then has nothing to change. Clients no longer need the old certificate")
	}
	return err
}
