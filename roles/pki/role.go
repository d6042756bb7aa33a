// Package pki manages the cluster's CA, which signs a certificate for each service that uses TLS. Clients of PostgreSQL
// and PgBouncer can connect with sslmode=verify-full and the CA certificate. etcd, Patroni and pgrun also authenticate
// each other with such certificates. A cluster without a CA must set `members` and `required` to false.
//
// Each host generates its own private keys, and they never leave it. The CA key stays on the machine that runs pgrun,
// which signs only the names and addresses that the inventory gives the host. With --local every host needs the CA key,
// so root on any host can impersonate any other.
//
// All certificates are valid for lifetime_days, unless the CA expires sooner or sign_command issues shorter ones.
// `site.yml` renews a certificate in the last third of its lifetime and reloads the service. If signing fails, the run
// continues with a warning, provided that the current certificate has a quarter of its lifetime, or three months, left.
//
// The certificates of a host that leaves the cluster stay valid until they expire. remove-node.yml deletes the keys
// that gave it access to etcd. If the host was unreachable, or you do not trust it, replace the CA.
package pki

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/guard/groups"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/runner"
)

// Name is the name of the role in the registry.
const Name = "pki"

// Role is the section pki.
type Role struct {
	// The CA certificate in PEM, or !file with its path. With this certificate and sslmode=verify-full, clients can verify
	// that they are connected to this cluster, and replicas can verify their leader. If it is unset, PostgreSQL uses TLS
	// only if postgres.parameters sets ssl and a certificate; those parameters always take precedence over this section.
	// `pgrun init --ca` creates a CA, and rotate-ca.yml replaces it. If there are several certificates, the first is the
	// signing CA. To turn TLS off in a running cluster, remove the CA and write `ssl: off` into postgres.parameters.
	CACertificate config.Text `yaml:"ca_certificate" placement:"ca"`
	// The CA's private key in PEM, not encrypted. Anyone who has it can impersonate any server of the cluster and access
	// etcd. pgrun never sends it to a host; with --local each host must have it.
	CAKey config.Secret `yaml:"ca_key"`
	// A program that signs certificates in place of ca_key, as a list of arguments: the client of Vault, step-ca or a
	// cloud CA. The machine that runs pgrun (with --local, the host) starts it without a shell, in the directory of the
	// inventory file that sets this key. The program reads a certificate request in PEM from its standard input. Within 30
	// seconds it must print the certificate in PEM, followed by any intermediate certificates. It runs for several hosts
	// concurrently, which `openssl x509 -CAcreateserial` does not support. The certificate must have all names and key
	// usages of the request. If pki.members is true or pgBackRest uses TLS, a certificate requested for servers only must
	// not be valid for clients, since it would grant access to etcd or the backups. An example for Vault: [vault, write,
	// -field=certificate, pki/sign-verbatim, csr=-, ttl=43800h]. Choose a long lifetime, because replication
	// and failover stop working when the certificates expire. The program's error messages are shown and sent to
	// the host, so they must not contain secrets. In ca_certificate, write the certificate of the signing CA first,
	// followed by that of its root. If pki.members is true or there is a host in the group backup, the CA must itself be a
	// root, such as a dedicated mount in Vault.
	SignCommand config.Command `yaml:"sign_command"`
	// The certificate of the CA that will replace the one in ca_certificate. `pgrun init --next` creates it, and
	// rotate-ca.yml does the rotation; site.yml does not. Clients that verify the server need both certificates before the
	// rotation. Afterwards, move the new certificate to ca_certificate and its key to ca_key, and remove next_certificate
	// and next_key from the inventory.
	NextCertificate config.Text `yaml:"next_certificate"`
	// The private key of next_certificate. Like ca_key, it is never sent to a host.
	NextKey config.Secret `yaml:"next_key"`
	// A program that signs for the next CA in place of next_key, as sign_command does for the current CA.
	NextSignCommand config.Command `yaml:"next_sign_command"`
	// How many days a certificate is valid. All have the same lifetime, since replicas, poolers and balancers verify them
	// too. The default is five years, so that a neglected cluster can still fail over. Clients that verify the server with
	// the TLS library of macOS or iOS accept at most 825. After a change, site.yml replaces the certificates without a
	// restart. With sign_command the CA decides, and pgrun warns of a certificate with less than half of this lifetime.
	LifetimeDays int `yaml:"lifetime_days"`
	// Additional names or addresses by which clients reach the cluster, such as a DNS name that points to the balancers.
	// The certificates already have the inventory names and addresses of their hosts and of the balancers. Clients with
	// sslmode=verify-full refuse to connect by any other name. pgrun warns if a certificate in postgres.parameters matches
	// none of these names.
	Names []string `yaml:"names"`
	// Requires TLS for clients in cluster.networks. Without it, a client that does not request TLS sends queries and
	// receives results unencrypted. The drivers of most languages use TLS whenever the server offers it. The default is
	// true. A running cluster that admits clients without TLS must name either value. Rules in postgres.hba are not
	// affected.
	Required *bool `yaml:"required"`
	// Enables TLS between the members of the cluster: etcd requires a client certificate from the cluster's CA, and
	// Patroni's REST API presents a server certificate. Without it, anyone who can reach etcd's port can change the leader
	// and run programs on the database hosts. The default is true. A running cluster without it must name either value:
	// with true, site.yml moves it to TLS while clients write. It cannot be turned off again. The members must reach each
	// other at their inventory addresses, without NAT. The CA must be a root that is dedicated to this cluster.
	Members *bool `yaml:"members" placement:"mutual"`

	inherited inherited
}

// New returns the pki role with its default settings.
func New() runner.Role { return &Role{LifetimeDays: defaultLifetimeDays} }

// BaseRole makes the built-in playbooks run the role even if the inventory has no pki section.
func (*Role) BaseRole() {}

// On reports whether the cluster has certificates.
func (r *Role) On() bool { return r.CACertificate != "" }

// HostRule returns the connection type for client rules in pg_hba.conf.
func (r *Role) HostRule() string {
	if r.RequiresTLS() {
		return "hostssl"
	}
	return "host"
}

// RequiresTLS reports whether clients must use TLS.
func (r *Role) RequiresTLS() bool {
	if r.Required != nil {
		return r.On() && *r.Required
	}
	return r.On() && !r.inherited.admitsPlainClients
}

// Between reports whether the members use TLS between them, or are to move to it.
func (r *Role) Between() bool {
	if r.Members != nil {
		return r.On() && *r.Members
	}
	return r.On() && !r.inherited.hasPlainMembers && r.Own()
}

// Address returns the URL of a member-to-member service, with https if members use TLS.
func (r *Role) Address(host netip.Addr, port int) runner.Address {
	a := runner.HTTP(host, port)
	if r.Between() {
		a.Scheme = "https"
	}
	return a
}

// Authority returns the CA certificates with which clients verify the servers. During a CA rotation there are two.
func (r *Role) Authority() string {
	if r.NextCertificate == "" {
		return string(r.CACertificate)
	}
	return r.bothCAs()
}

// Kept returns the configuration keys whose values never leave the controller.
func (r *Role) Kept() []string {
	return []string{"ca_key", "sign_command", "next_key", "next_sign_command"}
}

// published is what Publish returns.
type published struct {
	// Shared is a digest of what must be the same on the hosts.
	Shared string `json:"shared"`
	// IsExternal and IsNextExternal are set if a program signs. The host's own section lacks those keys.
	IsExternal     bool `json:"external,omitempty"`
	IsNextExternal bool `json:"next_external,omitempty"`
}

// Publish returns a digest with which the hosts check that they have the same CA and the same TLS settings.
func (r *Role) Publish(*runner.View) any {
	if !r.On() {
		return nil
	}
	digest := sha256.Sum256([]byte(r.CACertificate + r.NextCertificate))
	return published{
		Shared:     fmt.Sprintf("%x %s %s %d", digest, formatKey(r.Required), formatKey(r.Members), r.lifetimeDays()),
		IsExternal: r.SignCommand.IsSet(), IsNextExternal: r.NextSignCommand.IsSet(),
	}
}

// Claims declares pgrun's client certificate for etcd and Patroni. Anyone with its key can change the leader, so only
// hosts that run a cluster service get the certificate.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !r.Between() || !groups.RunsService(v.Host) {
		return runner.Claims{}
	}
	return runner.Claims{Certificates: []runner.Certificate{{Purpose: pgrunPurpose, Owner: "root", Client: true}}}
}

// Apply maintains pgrun's own client certificate and replaces server certificates that have the wrong key usage. Other
// pgrun roles create their certificates by calling Ensure.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := r.recordRequired(ctx, t); err != nil {
		return err
	}
	if r.Between() && !groups.RunsService(t.Host) {
		return t.Ensure(ctx, modules.File{Path: FolderOf(t.View).Key(pgrunPurpose), Absent: true})
	}
	r.warnOfLongerLifetime(ctx, t)
	if err := r.beginMove(ctx, t); err != nil {
		return err
	}
	if err := Ensure(ctx, t, Name); err != nil {
		return err
	}
	if err := r.trustPartner(ctx, t); err != nil {
		return err
	}
	// The replacement can fail until the operator reconfigures the CA, so try it before any service is interrupted.
	return r.fixKeyUsage(ctx, t)
}

// certDir holds the certificates and keys of a host that is not a guest.
const certDir = "/etc/ssl/pgrun"

// CertificatePath returns the path of the certificate for a purpose, such as "etcd", in the default directory. Services
// reload the file when it changes. On a host with cluster.guest_of, the directory differs: use FolderOf.
func CertificatePath(purpose string) string { return Folder(certDir).Certificate(purpose) }

// KeyPath returns the path of the private key for a purpose.
func KeyPath(purpose string) string { return Folder(certDir).Key(purpose) }

// Folder is the directory with a host's certificates and keys.
type Folder string

// FolderOf returns this host's certificate directory. Hosts that share a machine (cluster.guest_of) have different CAs,
// so each has its own directory.
func FolderOf(v *runner.View) Folder { return Folder(certDir + v.Suffix()) }

// Authority returns the file with the CAs that the host trusts.
func (f Folder) Authority() string { return f.Certificate("ca") }

// Certificate returns the file with the certificate for a purpose.
func (f Folder) Certificate(purpose string) string { return string(f) + "/" + purpose + ".crt" }

// Key returns the file with the private key for a purpose.
func (f Folder) Key(purpose string) string { return string(f) + "/" + purpose + ".key" }

// TLS returns the files needed to make a request with the certificate that has the given purpose.
func (f Folder) TLS(purpose string) modules.TLS {
	return modules.TLS{Authority: f.Authority(), Certificate: f.Certificate(purpose), Key: f.Key(purpose)}
}

// Reader wraps r so that requests use pgrun's client certificate from directory f. The Patroni and etcd clients assume
// the default directory, which is wrong on a host with cluster.guest_of.
func (f Folder) Reader(r modules.Reader) modules.Reader { return reader{r, f} }

type reader struct {
	modules.Reader
	dir Folder
}

func (r reader) Get(ctx context.Context, request modules.Request) (*modules.Response, error) {
	if request.TLS.Key == KeyPath(pgrunPurpose) {
		request.TLS = r.dir.memberTLS()
	}
	return r.Reader.Get(ctx, request)
}

// AuthorityPath is the file of CA certificates that the members of the cluster use to verify each other.
const AuthorityPath = certDir + "/ca.crt"

// pgrunPurpose is the purpose of pgrun's own client certificate.
const pgrunPurpose = "pgrun"

// TLS returns the files for pgrun's requests to a member's service: this host's client certificate, or none if the
// service uses plain HTTP.
func TLS(service runner.Address) modules.TLS {
	if service.Scheme != "https" {
		return modules.TLS{}
	}
	return Folder(certDir).memberTLS()
}

// Own reports whether all trusted CAs are root CAs, which pgrun takes to mean that they are dedicated to this cluster.
// With an intermediate CA, the hosts would also trust every other certificate under the same root.
func (r *Role) Own() bool { return allRoots(r.Authority()) }

// WillBeOwn reports whether all trusted CAs will be root CAs once any pending CA rotation has finished.
func (r *Role) WillBeOwn() bool {
	return allRoots(cmp.Or(string(r.NextCertificate), string(r.CACertificate)))
}

func allRoots(text string) bool {
	list, _ := parseCertificates(text) // Validate reports parse errors
	return !slices.ContainsFunc(list, func(c *x509.Certificate) bool { return !isRoot(c) })
}

// validatePeers requires the same pki settings on all database hosts, so that clients still trust the server after a
// failover. With pki.members, the settings must be the same on all hosts of the cluster.
func (r *Role) validatePeers(v *runner.View) {
	if r.On() && isTrue(r.Members) { // without the key, only site.yml refuses
		validateMembers(v)
		return
	}
	if _, serves := v.Host.Door(runner.DoorServer); !serves {
		return
	}
	if others := listUnlike(v, true); len(others) > 0 {
		v.Problem("", "is not the same on %s: clients could not connect after a failover to that host. Put the pki section "+
			"in a group that contains all hosts of the cluster", others[0].Name)
	}
}

// listUnlike returns the hosts, or only the servers, whose shared settings differ from this host's.
func listUnlike(v *runner.View, onlyServers bool) []runner.Peer {
	type question struct {
		shared      string
		onlyServers bool
	}
	own, _ := runner.Published[published](v.Host, Name)
	return runner.Unlike(v, question{own.Shared, onlyServers}, func(p runner.Peer) bool {
		if bytes.Equal(p.Told[Name], v.Host.Told[Name]) {
			return false
		}
		other, _ := runner.Published[published](p, Name)
		_, serves := p.Door(runner.DoorServer)
		return other.Shared != own.Shared && (serves || !onlyServers)
	})
}

func validateMembers(v *runner.View) {
	if others := listUnlike(v, false); len(others) > 0 {
		v.Problem("members", "is true, but the pki section is not the same on %s: the hosts would not reach each other. "+
			"Put the pki section in a group that contains all hosts of the cluster",
			others[0].Name)
	}
}

// backupPurpose is the certificate of pgBackRest's server.
const backupPurpose = "pgbackrest"

// deleteClientKeys deletes the keys that give the departing host access to etcd.
func deleteClientKeys(ctx context.Context, t *runner.Target) error {
	if t.Host.Name != removevars.Departing(t.Observer) {
		return nil
	}
	for _, c := range t.Host.Certificates() {
		// A backup host receives WAL until site.yml has run without it, and its server may restart meanwhile.
		if !c.Client || c.Purpose == backupPurpose && t.Host.In(runner.Backups) && !t.Tagged {
			continue
		}
		if err := t.Ensure(ctx, modules.File{Path: FolderOf(t.View).Key(c.Purpose), Absent: true}); err != nil {
			return err
		}
	}
	return nil
}
