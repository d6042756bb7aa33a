package logins

import (
	"crypto/x509"
	"errors"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/roles/internal/derived"
	"github.com/pgrun/pgrun/runner"
)

const (
	poolerUser = "pgbouncer"    // the pooler's system user, and its role in the registry
	poolerName = "pgrun pooler" // the common name of its client certificate
	mapName    = "pgrun_pooler"
)

// ServerCAPath is PostgreSQL's ssl_ca_file.
const ServerCAPath = "/etc/patroni/clients.crt"

// Server is the side of PostgreSQL: the poolers that log in to one database host.
type Server []Pooler

// ServerOf returns the poolers that log in to this host.
func ServerOf(v *runner.View) Server {
	policy := Of(v)
	if !policy.NeedsCA() {
		return nil
	}
	var s Server
	for host := range v.Each("poolers") {
		if host.Name == v.Host.Name || !host.In("postgres") {
			s = append(s, policy.PoolerOn(host))
		}
	}
	return s
}

// LinesBefore returns the lines of pg_hba.conf that precede rule i, and let poolers on balancers vouch for its roles.
func (s Server) LinesBefore(i int) []string {
	var lines []string
	for _, p := range s {
		r := p.Rules[i]
		if r.Users = p.vouchedRoles(i); p.OnBalancer && len(r.Users) > 0 && r.Network.Contains(p.Address) {
			r.Network = netip.PrefixFrom(p.Address, p.Address.BitLen())
			lines = append(lines, r.formatLine("cert map="+mapName))
		}
	}
	return lines
}

// SocketLines returns the pg_hba.conf lines for the host's own pooler. They let it vouch for the roles of cert rules,
// and reject the clients whose certificate it would fail to demand.
func (s Server) SocketLines() []string {
	var lines []string
	for _, p := range s {
		for i, r := range p.Rules {
			r.Type = local
			switch roles := p.vouchedRoles(i); {
			case p.OnBalancer:
			case len(roles) > 0:
				r.Users = roles
				lines = append(lines, r.formatLine("peer map="+mapName))
			case r.NeedsCA() && r.hasPattern():
				lines = append(lines, r.formatLine(reject))
			}
		}
	}
	return lines
}

// IdentLines returns pg_ident.conf, or nil if no pooler needs it.
func (s Server) IdentLines() []string {
	var lines []string
	for _, p := range s {
		for i := range p.Rules {
			for _, role := range p.vouchedRoles(i) {
				names := []string{poolerUser}
				if p.OnBalancer { // HAProxy's clients come from the same address, with their own certificates
					names = []string{poolerName, role}
				}
				for _, name := range names {
					lines = append(lines, mapName+` "`+name+`" "`+role+`"`)
				}
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// DeriveCertificate returns, in PEM, the self-signed client certificate of poolers on balancers and its key. Balancers
// and database hosts derive the same one from pgbouncer.password. One from the cluster's CA would also open etcd.
func DeriveCertificate(cluster string, password config.Secret) (certificate, key string, err error) {
	if password.Reveal() == "" { // anybody could derive that key
		return "", "", errors.New("cannot derive the pooler's key: pgbouncer.password is empty")
	}
	return derived.Certificate(poolerName, cluster, password, x509.ExtKeyUsageClientAuth)
}
