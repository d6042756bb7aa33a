package pki

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/runner"
)

// checkTrust is the action "check". It runs before those of the services, to which a host with another CA looks like
// a host of another cluster.
func (r *Role) checkTrust(ctx context.Context, t *runner.Target) error {
	if r.Between() {
		trusted, wanted, err := r.currentAndDesiredCAs(ctx, t.View, t)
		if err != nil {
			return err
		}
		if len(trusted) > 0 && !containsCert(trusted, wanted[0]) && !hasSameKey(trusted[0], wanted[0]) &&
			isRejectedByEtcd(ctx, t.Observer) {
			return refuseOtherCA(t.View, trusted[0], wanted[0])
		}
	}
	return r.checkCAChange(ctx, t)
}

// isRejectedByEtcd reports whether most etcd members do not trust the inventory's CA. By its own files, a host cannot
// tell whether the inventory or the host has missed a rotation.
func isRejectedByEtcd(ctx context.Context, o *runner.Observer) bool {
	answers, _ := queries.TrustsCA.Ask(ctx, o.Controller) // with --local, each member refuses by itself
	balance := 0
	for _, a := range answers {
		switch {
		case a.Value == nil:
		case *a.Value:
			balance++
		default:
			balance--
		}
	}
	return balance < 0
}

func refuseOtherCA(v *runner.View, trusted, wanted *x509.Certificate) *advice.Problem {
	return runner.Refusing("the hosts trust another CA").
		Because("%s has %s, but pki.ca_certificate has %s", FolderOf(v).Authority(), identifyCA(trusted), identifyCA(wanted)).
		Next("if the CA was rotated, update your checkout of the inventory and its secrets").
		Next("or, to change to a new CA, copy that file from a host into ca_certificate. Its key is not needed. " +
			"Put the new CA in next_certificate and next_key, and run `pgrun rotate-ca.yml`")
}

// identifyCA gives the beginning of the fingerprint as openssl prints it, since a cluster's CAs may have one subject.
func identifyCA(c *x509.Certificate) string {
	sum := sha256.Sum256(c.Raw)
	fingerprint := strings.ReplaceAll(fmt.Sprintf("% X", sum[:8]), " ", ":")
	return fmt.Sprintf("%q (SHA-256 fingerprint %s...)", c.Subject, fingerprint)
}
