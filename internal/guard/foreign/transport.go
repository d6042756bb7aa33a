package foreign

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// RefuseOtherTransport returns a refusal if a host was set up with another pki.members than the inventory has. Every
// request to etcd and Patroni then fails, however healthy they are.
func RefuseOtherTransport(ctx context.Context, r modules.Reader, p runner.Peer) error {
	h := host{r}
	isWanted := slices.ContainsFunc(p.Certificates(), func(c runner.Certificate) bool { return c.Purpose == "pgrun" })
	if r == nil || p.Guest() || isWanted == h.has(ctx, "/etc/ssl/pgrun/pgrun.crt") {
		return nil
	}
	// The certificate alone may be lost, or left over.
	for _, service := range []struct{ group, file, signOfTLS string }{
		{"etcd", "/etc/etcd/etcd.yml", "/etc/ssl/pgrun/etcd.crt"},
		{"postgres", "/etc/patroni/config.yml", "/etc/ssl/pgrun/patroni.crt"},
		{"balancers", "/etc/haproxy/haproxy.cfg", " check-ssl"},
	} {
		text := h.read(ctx, service.file)
		if p.In(service.group) && strings.HasPrefix(text, "# Written by pgrun") &&
			strings.Contains(text, service.signOfTLS) != isWanted {
			return runner.Refusing("pki.members is %t, but the cluster was built with %t", isWanted, !isWanted).
				Because("with this inventory pgrun cannot query etcd and Patroni, which may well be healthy").
				Next("set pki.members back to %t, then run `pgrun status`", !isWanted).
				Next("or move the data to a new cluster (docs/certificates.md#change-pkimembers)")
		}
	}
	return nil
}
