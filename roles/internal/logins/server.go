package logins

import (
	"crypto/ed25519"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/config"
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
	const iterations = 4096 // as for the password's SCRAM verifier
	seed, err := pbkdf2.Key(sha256.New, password.Reveal(), []byte(poolerName+" "+cluster), iterations, ed25519.SeedSize)
	if err != nil {
		return "", "", fmt.Errorf("cannot derive the pooler's key: %w", err)
	}
	private := ed25519.NewKeyFromSeed(seed) // Ed25519 signs deterministically
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: poolerName},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, BasicConstraintsValid: true,
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return "", "", fmt.Errorf("cannot sign the pooler's certificate: %w", err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return "", "", fmt.Errorf("cannot encode the pooler's key: %w", err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded})), nil
}
