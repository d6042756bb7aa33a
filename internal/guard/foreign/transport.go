package foreign

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Transport is how the services of a host were set up to reach the other members.
type Transport int

// The transports. A host that runs neither etcd, Patroni nor HAProxy has none.
const (
	NoTransport Transport = iota
	Plain
	Both // during a move to TLS
	TLS
)

// HasPlain reports whether the host still expects members without TLS.
func (t Transport) HasPlain() bool { return t == Plain || t == Both }

// ReadTransport reads the transport from the configuration files that pgrun has written.
func ReadTransport(ctx context.Context, r modules.Reader, p runner.Peer) Transport {
	if p.Guest() {
		return NoTransport
	}
	for _, service := range []struct{ group, file, signOfTLS, signOfMove string }{
		{"etcd", "/etc/etcd/etcd.yml", "/etc/ssl/pgrun/etcd.crt", "\nadvertise-client-urls: http:"},
		{"postgres", "/etc/patroni/config.yml", "/etc/ssl/pgrun/patroni.crt", " protocol: http\n"},
		{"balancers", "/etc/haproxy/haproxy.cfg", " verifyhost ", "\nlisten rest-"},
	} {
		switch text := (host{r}).read(ctx, service.file); {
		case !p.In(service.group) || !strings.HasPrefix(text, "# Written by pgrun"):
		case !strings.Contains(text, service.signOfTLS):
			return Plain
		case strings.Contains(text, service.signOfMove):
			return Both
		default:
			return TLS
		}
	}
	return NoTransport
}

// RefuseOtherTransport returns a refusal if a host was set up with another pki.members than the inventory has.
func RefuseOtherTransport(ctx context.Context, r modules.Reader, p runner.Peer) error {
	isWanted := slices.ContainsFunc(p.Certificates(), func(c runner.Certificate) bool { return c.Purpose == "pgrun" })
	if r == nil || isWanted == (host{r}).has(ctx, "/etc/ssl/pgrun/pgrun.crt") {
		return nil
	}
	// The certificate alone may be lost, or left over.
	switch transport := ReadTransport(ctx, r, p); {
	case isWanted && transport.HasPlain():
		return runner.Refusing("pki.members is true, but the cluster runs without TLS between its members").
			Because("the change has not been applied yet").
			Next("to move the cluster to TLS, run `pgrun site.yml`").
			Next("or, if no host has got the change yet, set pki.members back to false")
	case !isWanted && (transport == Both || transport == TLS):
		return runner.Refusing("pki.members is false, but the cluster uses TLS between its members").
			Because("with this inventory pgrun cannot query etcd and Patroni, which may well be healthy").
			Next("set pki.members back to true, then run `pgrun status`")
	}
	return nil
}
