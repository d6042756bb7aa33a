package pki

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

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
	if err := r.trustPartner(ctx, t); err != nil {
		return err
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

// stage is how far a host is in the replacement of the authority. Its own files say
// that, so site.yml neither takes back what rotate-ca.yml has done nor runs ahead of it.
type stage struct {
	trusted string // the authorities that this host should know now, in PEM
	signs   signer
}

// signer is the authority that signs for a host now.
type signer struct {
	authority *x509.Certificate
	next      bool // the one of next_certificate
}

func (s signer) signed(c *x509.Certificate) bool { return c.CheckSignatureFrom(s.authority) == nil }

// stage finds out how far a host is. If the next authority signed any of its certificates,
// all hosts know that authority, and it may sign the others too. If it signed none, all hosts
// still know the old one.
func (r *Role) stage(ctx context.Context, v *runner.View, h modules.Reader) (stage, error) {
	current, err := certificates(string(r.CACertificate))
	if err != nil {
		return stage{}, fmt.Errorf("ca_certificate: %w", err)
	}
	now := stage{trusted: string(r.CACertificate), signs: signer{authority: current[0]}}
	if r.NextCertificate == "" {
		return now, nil
	}
	next, err := r.next()
	if err != nil {
		return stage{}, err
	}
	text, list, err := trusted(ctx, v, h)
	if err != nil {
		return stage{}, err
	}
	own, err := shown(ctx, v, h)
	if err != nil {
		return stage{}, err
	}
	began := slices.ContainsFunc(own, next.signed)
	if contains(list, next.authority) {
		now.trusted = text
		began = began || !contains(list, current[0])
	} else if began { // somebody has damaged the file
		now.trusted = r.both()
	}
	if began {
		now.signs = next
	}
	return now, nil
}

// next returns the authority that follows.
func (r *Role) next() (signer, error) {
	list, err := certificates(string(r.NextCertificate))
	if err != nil {
		return signer{}, fmt.Errorf("next_certificate: %w", err)
	}
	return signer{authority: list[0], next: true}, nil
}

// both are the authorities that hosts know while one replaces the other.
func (r *Role) both() string {
	return strings.TrimRight(string(r.CACertificate), "\n") + "\n" + string(r.NextCertificate)
}

// trusted returns the authorities that a host knows; none if their file is damaged.
func trusted(ctx context.Context, v *runner.View, h modules.Reader) (text string, list []*x509.Certificate, err error) {
	content, err := h.ReadFile(ctx, FolderOf(v).Authority(), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil, nil
	}
	list, _ = certificates(string(content))
	return string(content), list, err
}

// shown returns the certificates that the services of a host show.
func shown(ctx context.Context, v *runner.View, h modules.Reader) ([]*x509.Certificate, error) {
	var own []*x509.Certificate
	for _, c := range v.Host.Certificates() {
		content, err := h.ReadFile(ctx, FolderOf(v).Certificate(c.Purpose), 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if list, err := certificates(string(content)); err == nil {
			own = append(own, list[0])
		}
	}
	return own, nil
}

func contains(list []*x509.Certificate, c *x509.Certificate) bool {
	return slices.ContainsFunc(list, c.Equal)
}

// known is the step that writes the authorities which a host knows. Its diff names them.
func known(v *runner.View, text string) modules.Module {
	file := modules.File{Path: FolderOf(v).Authority(), Content: text, Attributes: modules.Root(0o644)}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := file.Check(ctx, r)
		if change != nil {
			change.Before, change.After = ends(change.Before), ends(change.After)
		}
		return change, err
	}}
}

// ends names authorities for a diff, each with its end.
func ends(content []byte) []byte {
	var text []byte
	list, _ := certificates(string(content))
	for _, c := range list {
		text = fmt.Appendf(text, "%s, until %s\n", c.Subject, c.NotAfter.Format(time.DateOnly))
	}
	return text
}
