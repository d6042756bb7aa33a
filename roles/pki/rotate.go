package pki

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// NextPath is a file that holds only the next CA during a rotation. A host uses it to check whether a service presents
// its new certificate.
const NextPath = certDir + "/next.crt"

// Procedures declares the CA rotation. The rotation needs no stored state, because each host's certificates show how
// far it has got. The cluster stays available at every step.
func (*Role) Procedures() []runner.Procedure {
	return []runner.Procedure{{Name: "rotate-ca", Playbook: "rotate-ca.yml", Scope: runner.AllHosts, Steps: []runner.Step{
		{Role: Name, Action: "replaceable"}, {Role: "pgmonitor", Action: "introduce", Scope: platform.OnWatchers},
		{Role: Name, Action: "replace-expired", Scope: platform.MaySign}, {Role: "etcd", Action: "restart-expired"},
		{Role: Name, Action: "introduce"}, {Role: "etcd", Action: "reread"},
		{Role: Name, Action: "sign", Scope: platform.MaySign},
		{Role: Name, Action: "forget"}, {Role: "pgmonitor", Action: "forget", Scope: platform.OnWatchers},
	}}}
}

// rotationActions returns the actions of rotate-ca.yml. They are idempotent, so the next run continues an interrupted
// one.
func (r *Role) rotationActions() []runner.Action {
	type do = func(context.Context, *runner.Target) error
	step := func(act do) do {
		return func(ctx context.Context, t *runner.Target) error {
			if len(t.Host.Certificates()) == 0 {
				return nil
			}
			if err := r.requireAllHosts(ctx, t); err != nil {
				return err
			}
			return act(ctx, t)
		}
	}
	return []runner.Action{
		{Name: "replaceable", Unanimous: true, Needs: r.needsNext, Do: r.checkReplaceable},
		{Name: "replace-expired", Unanimous: true, Do: step(r.replaceExpired)},
		{Name: "introduce", Unanimous: true, Do: step(r.trustNextCA)},
		{Name: "sign", Unanimous: true, Do: step(r.reissueUnlessPredicted)},
		{Name: "forget", Unanimous: true, Do: step(r.dropOldCA)},
	}
}

// NextAuthority returns the certificate of the CA that replaces the current one.
func (r *Role) NextAuthority() string { return string(r.NextCertificate) }

// validateNext reports problems with the next CA.
func (r *Role) validateNext(v *runner.View) {
	switch {
	case r.NextCertificate == "" && r.nextCA().canSign():
		v.Problem("next_certificate", "is missing: set it to the certificate of the next CA, or remove next_key and "+
			"next_sign_command too")
	case r.NextCertificate == "":
	default:
		r.nextCA().validateSigner(v, "")
		r.validateCAs(v, "next_certificate", r.NextCertificate)
		current, _ := parseCertificates(string(r.CACertificate))
		switch next, err := r.nextSigner(); {
		case err != nil, len(current) == 0: // reported already
		case current[0].Equal(next.ca):
			v.Problem("next_certificate", "is already the first certificate in ca_certificate: remove next_certificate "+
				"and next_key")
		case hasSameKey(current[0], next.ca) && !isSameCA(current[0], next.ca): // no host could tell which has signed
			v.Problem("next_certificate", "is another CA with the key of ca_certificate: `pgrun init --next` creates a "+
				"CA with a new key")
		}
	}
}

func (r *Role) needsNext(v *runner.View) {
	switch {
	case !r.On():
		v.Problem("ca_certificate", "is missing, so there is no CA to replace: set ca_certificate and ca_key, and "+
			"run site.yml")
	case r.NextCertificate == "":
		v.Problem("next_certificate", "is missing: `pgrun init --next` creates the next CA and prints the settings to add")
	}
}

// checkReplaceable also refuses a host that trusts neither CA of the inventory. The old CA needs no key here,
// so only its certificate shows that the inventory is current, and is that of this cluster.
func (r *Role) checkReplaceable(ctx context.Context, t *runner.Target) error {
	if err := r.requireAllHosts(ctx, t); err != nil {
		return err
	}
	trusted, wanted, err := r.currentAndDesiredCAs(ctx, t.View, t)
	if err != nil {
		return err
	}
	if len(t.Host.Certificates()) > 0 && len(trusted) > 0 && !containsCert(trusted, wanted[0]) {
		return refuseOtherCA(t.View, trusted[0], wanted[0])
	}
	return nil
}

// requireAllHosts refuses to start or continue a rotation while a host is unreachable, since that host would not
// receive the next CA.
func (r *Role) requireAllHosts(ctx context.Context, t *runner.Target) error {
	if missing := unreachedHosts(t.Observer); len(missing) > 0 {
		return runner.Refusing("the CA is being replaced, but %s cannot be reached", strings.Join(missing, ", ")).
			Because("the other hosts would later reject that host's certificates").
			Next("bring the host back, or remove it from the cluster with remove-node.yml").Next("run rotate-ca.yml again")
	}
	return r.refuseNewHost(ctx, t)
}

// trustNextCA adds the next CA to this host's trusted CAs. No service uses a certificate from it yet.
func (r *Role) trustNextCA(ctx context.Context, t *runner.Target) error {
	next, err := r.nextSigner()
	if err != nil {
		return err
	}
	text, list, err := readTrustedCAs(ctx, t.View, t)
	if err != nil {
		return err
	}
	if len(list) == 0 {
		text = r.bothCAs()
	} else if !slices.ContainsFunc(list, next.ca.Equal) { // the host may have a later renewal than the inventory
		text = strings.TrimRight(text, "\n") + "\n" + string(r.NextCertificate)
	}
	if err := r.trustPartner(ctx, t); err != nil {
		return err
	}
	return t.Ensure(ctx, caFileStep(t.View, text))
}

// reissueCertificates gives this host new keys, with certificates from the next CA.
func (r *Role) reissueCertificates(ctx context.Context, t *runner.Target) error {
	next, err := r.nextSigner()
	if err != nil {
		return err
	}
	text, _, err := readTrustedCAs(ctx, t.View, t)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, c := range t.Host.Certificates() {
		steps = append(steps, r.specFor(t.View, c, next).keyAndCertSteps(t)...)
	}
	// Write this file last: once it exists, a reload waits until the services present certificates signed by the next CA.
	if text != string(r.NextCertificate) {
		steps = append(steps, modules.File{
			Path: FolderOf(t.View).Certificate("next"), Content: string(r.NextCertificate),
			Attributes: modules.Root(0o644), IsMarker: true,
		})
	}
	return t.Ensure(ctx, steps...)
}

// dropOldCA removes the old CA. By now all services present certificates from the next one.
func (r *Role) dropOldCA(ctx context.Context, t *runner.Target) error {
	err := t.Ensure(ctx, caFileStep(t.View, string(r.NextCertificate)),
		modules.File{Path: FolderOf(t.View).Certificate("next"), Absent: true, IsMarker: true})
	if err == nil && !t.Check {
		t.Warn("the next CA has replaced the old one. Now update the pki section: set ca_certificate and ca_key (or " +
			"sign_command) to the new CA's values. Then remove next_certificate and next_key. After that, site.yml has " +
			"nothing to change. Clients no longer need the old certificate")
	}
	return err
}

// rotationStage is a host's progress in a CA rotation. It is derived from the host's own files, so that site.yml
// neither undoes a step of rotate-ca.yml nor performs one early.
type rotationStage struct {
	trusted string // the CAs that this host should trust now, in PEM
	signer  signer
}

// signer is the CA that currently signs for a host.
type signer struct {
	ca   *x509.Certificate
	next bool // it is the CA in next_certificate
}

func (s signer) hasSigned(c *x509.Certificate) bool { return c.CheckSignatureFrom(s.ca) == nil }

// detectStage infers the stage of a CA rotation from a host's certificate files.
func (r *Role) detectStage(ctx context.Context, v *runner.View, h modules.Reader) (rotationStage, error) {
	current, err := parseCertificates(string(r.CACertificate))
	if err != nil {
		return rotationStage{}, fmt.Errorf("ca_certificate: %w", err)
	}
	now := rotationStage{trusted: string(r.CACertificate), signer: signer{ca: current[0]}}
	if r.NextCertificate == "" {
		return now, nil
	}
	next, err := r.nextSigner()
	if err != nil {
		return rotationStage{}, err
	}
	text, list, err := readTrustedCAs(ctx, v, h)
	if err != nil {
		return rotationStage{}, err
	}
	own, err := readHostCertificates(ctx, v, h)
	if err != nil {
		return rotationStage{}, err
	}
	// The next CA starts signing only after all hosts trust it. So if it has signed one of this host's certificates, it
	// can safely sign the others. Otherwise the old CA signs, since all hosts still trust it.
	began := slices.ContainsFunc(own, next.hasSigned)
	if containsCert(list, next.ca) {
		now.trusted = text
		began = began || !containsCert(list, current[0])
	} else if began { // the CA file is damaged
		now.trusted = r.bothCAs()
	}
	if began {
		now.signer = next
	}
	return now, nil
}

func (r *Role) nextSigner() (signer, error) {
	list, err := parseCertificates(string(r.NextCertificate))
	if err != nil {
		return signer{}, fmt.Errorf("next_certificate: %w", err)
	}
	return signer{ca: list[0], next: true}, nil
}

// bothCAs returns the CAs that hosts trust during a rotation.
func (r *Role) bothCAs() string {
	return strings.TrimRight(string(r.CACertificate), "\n") + "\n" + string(r.NextCertificate)
}

// readTrustedCAs returns the CAs that a host trusts, or none if the CA file is damaged.
func readTrustedCAs(ctx context.Context, v *runner.View, h modules.Reader) (text string, list []*x509.Certificate,
	err error) {
	content, err := h.ReadFile(ctx, FolderOf(v).Authority(), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil, nil
	}
	list, _ = parseCertificates(string(content))
	return string(content), list, err
}

// readHostCertificates returns the certificates of a host's services.
func readHostCertificates(ctx context.Context, v *runner.View, h modules.Reader) ([]*x509.Certificate, error) {
	var own []*x509.Certificate
	for _, c := range v.Host.Certificates() {
		content, err := h.ReadFile(ctx, FolderOf(v).Certificate(c.Purpose), 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if list, err := parseCertificates(string(content)); err == nil {
			own = append(own, list[0])
		}
	}
	return own, nil
}

// containsCert reports whether the list has a CA's certificate, or a renewal of it.
func containsCert(list []*x509.Certificate, c *x509.Certificate) bool {
	return slices.ContainsFunc(list, func(other *x509.Certificate) bool { return isSameCA(c, other) })
}

// caFileStep writes the file with a host's trusted CAs. Its diff lists them by name.
func caFileStep(v *runner.View, text string) modules.Module {
	file := modules.File{Path: FolderOf(v).Authority(), Content: text, Attributes: modules.Root(0o644)}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := file.Check(ctx, r)
		if change != nil {
			change.Before, change.After = describeCAs(change.Before), describeCAs(change.After)
		}
		return change, err
	}}
}

// describeCAs lists CAs and their expiry dates for a diff.
func describeCAs(content []byte) []byte {
	var text []byte
	list, _ := parseCertificates(string(content))
	for _, c := range list {
		text = fmt.Appendf(text, "%s, until %s\n", c.Subject, c.NotAfter.Format(time.DateOnly))
	}
	return text
}
