package pki

import (
	"context"
	"crypto/x509"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const nameTheKnown = "have ca_certificate and ca_key name the authority that it knows (%s), " +
	"and rotate-ca.yml replace that"

// Replaced compares the authorities that this host knows with those that it should know:
// whether they differ, and whether the host knows the one that signs now. Before its first
// certificate a host knows none, and they do not differ.
func (r *Role) Replaced(ctx context.Context, v *runner.View, h modules.Reader) (differ, known bool, err error) {
	before, now, err := r.authorities(ctx, v, h)
	if err != nil || len(before) == 0 {
		return false, true, err
	}
	return !slices.EqualFunc(before, now, (*x509.Certificate).Equal), contains(before, now[0]), nil
}

// authorities returns those that this host knows, and those that it should know.
func (r *Role) authorities(ctx context.Context, v *runner.View, h modules.Reader) (before, now []*x509.Certificate, err error) {
	if _, before, err = trusted(ctx, v, h); err != nil || len(before) == 0 {
		return nil, nil, err
	}
	stage, err := r.stage(ctx, v, h)
	if err != nil {
		return nil, nil, err
	}
	now, err = certificates(stage.trusted)
	return before, now, err
}

// check refuses a new authority while a host of the cluster would not learn of it: that host
// would refuse the certificates of the others, or they would refuse its own.
func (r *Role) check(ctx context.Context, t *runner.Target) error {
	if !r.On() {
		return nil
	}
	if err := r.refuseNewcomer(ctx, t); err != nil {
		return err
	}
	before, now, err := r.authorities(ctx, t.View, t)
	if err != nil || len(before) == 0 {
		return err
	}
	kept := slices.DeleteFunc(slices.Clone(before), func(c *x509.Certificate) bool { return !contains(now, c) })
	if len(kept) == len(before) && before[0].Equal(now[0]) {
		return nil // at most, there is one more to believe
	}
	if err := r.refuseUnknown(ctx, t, before, now, kept); err != nil {
		return err
	}
	// A host that knows none of the section's authorities was away while they were replaced.
	// It has nothing to lose. If the others were not away, their etcd refuses.
	if missing := absent(t.Observer); len(missing) > 0 {
		return runner.Refusing("pki: the authority changes, and this run is without %s", strings.Join(missing, ", ")).
			Because("the hosts would refuse each other's certificates").
			Next("if a host is gone for good, take it out of the cluster first").
			Next("run site.yml on all hosts of the cluster, without --limit")
	}
	return nil
}

// refuseUnknown refuses an authority that others do not know yet. kept are those that the host
// knows and that the inventory still has.
func (r *Role) refuseUnknown(ctx context.Context, t *runner.Target, before, now, kept []*x509.Certificate) error {
	switch {
	case len(kept) > 0 && !contains(before, now[0]):
		return runner.Refusing("pki: %s does not know the authority that comes first in ca_certificate", t.Host.Name).
			Next(nameTheKnown, FolderOf(t.View).Authority())
	case len(kept) > 0:
		return r.refuseHalfway(ctx, t, kept)
	case !r.Members:
		return runner.Refusing("pki: %s knows none of the authorities in ca_certificate", t.Host.Name).
			Because("clients that verify the server would refuse its next certificate").
			Next(nameTheKnown, FolderOf(t.View).Authority()).
			Next("or, if only this host was away while the authority was replaced, delete that file on it and run again").
			Next("or, if the key of the old authority is lost, give the clients both certificates, " +
				"delete the file on all hosts, and run site.yml on all of them")
	}
	return nil
}

// refuseHalfway refuses to forget an authority whose certificates are still in use: the
// inventory has changed before rotate-ca.yml was through.
func (r *Role) refuseHalfway(ctx context.Context, t *runner.Target, kept []*x509.Certificate) error {
	own, err := shown(ctx, t.View, t)
	if err != nil {
		return err
	}
	for _, c := range own {
		if !slices.ContainsFunc(kept, func(a *x509.Certificate) bool { return signer{authority: a}.signed(c) }) {
			return runner.Refusing("pki: %s still shows a certificate of an authority that is no longer in the inventory",
				t.Host.Name).
				Next("write ca_certificate, ca_key, next_certificate and next_key as they were").
				Next("run rotate-ca.yml again until it succeeds")
		}
	}
	return nil
}

// refuseNewcomer refuses the first certificates of a host while one authority replaces
// another: only hosts that have some know how far that is.
func (r *Role) refuseNewcomer(ctx context.Context, t *runner.Target) error {
	if r.NextCertificate == "" || len(t.Host.Certificates()) == 0 {
		return nil
	}
	_, list, err := trusted(ctx, t.View, t)
	if err != nil || len(list) > 0 {
		return err
	}
	if own, err := shown(ctx, t.View, t); err != nil || len(own) > 0 {
		return err
	}
	return runner.Refusing("pki: %s has no certificate yet, and next_certificate is to replace the authority",
		t.Host.Name).
		Next("leave this host out of the inventory until rotate-ca.yml is through").
		Next("or, for a new cluster, take next_certificate and next_key out")
}

// absent names the hosts with certificates that this run does not reach.
func absent(o *runner.Observer) []string {
	return o.Unreached(slices.DeleteFunc(slices.Clone(o.Peers()), func(p runner.Peer) bool { return len(p.Certificates()) == 0 }))
}
