package pki

import (
	"context"
	"crypto/x509"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const useTrustedCAHint = "set ca_certificate and ca_key to the CA that the host trusts (%s), then replace that CA " +
	"with rotate-ca.yml"

// Replaced compares the CAs that this host trusts with those that it should trust. The result differ is true if the two
// lists differ, and known is true if the host trusts the signing CA. A host without certificates counts as up to date.
func (r *Role) Replaced(ctx context.Context, v *runner.View, h modules.Reader) (differ, known bool, err error) {
	before, now, err := r.currentAndDesiredCAs(ctx, v, h)
	if err != nil || len(before) == 0 {
		return false, true, err
	}
	return !slices.EqualFunc(before, now, (*x509.Certificate).Equal), containsCert(before, now[0]), nil
}

// currentAndDesiredCAs returns the CAs that this host trusts and those that it should trust.
func (r *Role) currentAndDesiredCAs(ctx context.Context, v *runner.View, h modules.Reader) (before,
	now []*x509.Certificate, err error) {
	if _, before, err = readTrustedCAs(ctx, v, h); err != nil || len(before) == 0 {
		return nil, nil, err
	}
	stage, err := r.detectStage(ctx, v, h)
	if err != nil {
		return nil, nil, err
	}
	now, err = parseCertificates(stage.trusted)
	return before, now, err
}

// checkCAChange refuses a new CA unless the run reaches every host of the cluster. A host that missed the change could
// no longer make TLS connections with the others.
func (r *Role) checkCAChange(ctx context.Context, t *runner.Target) error {
	if !r.On() {
		return nil
	}
	if err := r.refuseNewHost(ctx, t); err != nil {
		return err
	}
	if err := r.refuseExpiredCA(ctx, t); err != nil {
		return err
	}
	if err := r.refuseBadRenewal(ctx, t); err != nil {
		return err
	}
	before, now, err := r.currentAndDesiredCAs(ctx, t.View, t)
	if err != nil || len(before) == 0 {
		return err
	}
	kept := slices.DeleteFunc(slices.Clone(before), func(c *x509.Certificate) bool { return !containsCert(now, c) })
	if len(kept) == len(before) && before[0].Equal(now[0]) {
		return nil // at most, a trusted CA is added
	}
	if err := r.refuseUntrusted(ctx, t, before, now, kept); err != nil {
		return err
	}
	// If this host trusts none of the configured CAs, it presumably was down during a CA rotation, and has nothing to
	// lose. If the other hosts do not trust the CA either, the etcd role refuses the change on them.
	if missing := unreachedHosts(t.Observer); len(missing) > 0 {
		return runner.Refusing("the CA would change, but this run does not include %s", strings.Join(missing, ", ")).
			Because("the hosts would reject each other's certificates").
			Next("if a host is permanently gone, take it out of the cluster first").
			Next("run site.yml on all hosts of the cluster, without --limit")
	}
	return nil
}

// refuseUntrusted refuses a CA that the hosts do not trust yet. The argument kept lists the CAs that this host trusts
// and that are still in the inventory.
func (r *Role) refuseUntrusted(ctx context.Context, t *runner.Target, before, now, kept []*x509.Certificate) error {
	switch {
	case len(kept) > 0 && !containsCert(before, now[0]):
		return runner.Refusing("%s does not trust the first CA in ca_certificate", t.Host.Name).
			Next(useTrustedCAHint, FolderOf(t.View).Authority())
	case len(kept) > 0:
		return r.refuseHalfway(ctx, t, kept)
	case !r.Between():
		return refuseOtherCA(t.View, before[0], now[0]).
			Next("or, if only this host was down while the CA was replaced, delete its ca.crt and run pgrun again")
	}
	return nil
}

// refuseHalfway refuses to drop a CA whose certificates are still in use. That happens if the inventory was changed
// before rotate-ca.yml finished.
func (r *Role) refuseHalfway(ctx context.Context, t *runner.Target, kept []*x509.Certificate) error {
	own, err := readHostCertificates(ctx, t.View, t)
	if err != nil {
		return err
	}
	for _, c := range own {
		if !slices.ContainsFunc(kept, func(a *x509.Certificate) bool { return signer{ca: a}.hasSigned(c) }) {
			return runner.Refusing("%s still uses a certificate from a CA that is no longer in the inventory",
				t.Host.Name).
				Next("if somebody else is rotating the CA, update your checkout of the inventory and its secrets").
				Next("or restore the previous values of ca_certificate, ca_key, next_certificate and next_key").
				Next("run rotate-ca.yml again until it succeeds")
		}
	}
	return nil
}

// refuseNewHost refuses to issue a host's first certificates during a CA rotation. A host infers the stage of the
// rotation from its certificates, so a new host cannot tell which CA to use.
func (r *Role) refuseNewHost(ctx context.Context, t *runner.Target) error {
	if r.NextCertificate == "" || len(t.Host.Certificates()) == 0 {
		return nil
	}
	_, list, err := readTrustedCAs(ctx, t.View, t)
	if err != nil || len(list) > 0 {
		return err
	}
	if own, err := readHostCertificates(ctx, t.View, t); err != nil || len(own) > 0 {
		return err
	}
	return runner.Refusing("%s has no certificate yet, and cannot get one during a CA rotation "+
		"(next_certificate is set)",
		t.Host.Name).
		Next("leave this host out of the inventory until rotate-ca.yml has finished").
		Next("or, for a new cluster, remove next_certificate and next_key")
}

// unreachedHosts returns the hosts that need certificates but are excluded from this run or have failed.
func unreachedHosts(o *runner.Observer) []string {
	return o.Unreached(slices.DeleteFunc(slices.Clone(o.Peers()), func(p runner.Peer) bool { return len(p.Certificates()) == 0 }))
}
