// Package pki has the cluster's authority, which signs a certificate for each
// service that shows one to its clients. Clients of PostgreSQL and PgBouncer can connect
// with sslmode=verify-full and the authority's certificate. With `members`, etcd,
// Patroni and pgrun also know each other by such certificates.
//
// A host makes its private keys itself, and they never leave it. The authority's key stays
// on the machine that runs pgrun, which signs only the names and addresses that the
// inventory gives the host. With --local every host needs the key, and whoever is root
// on one of them can pass for any other.
//
// A certificate is good for a year. `site.yml` renews it in the last third of that, and the
// service reads it by a reload. So run `site.yml` at least every three months: clients that
// verify the server refuse an expired certificate. Certificates of members are good for five
// years, unless sign_command signs them for less. If the authority does not sign, a run only
// warns, and goes on, while the present certificate is good for another quarter of its life
// (three months at most).
//
// A host that leaves the cluster keeps its certificates until they end. remove-node.yml
// deletes the keys with which it got into etcd. If the host could not be reached, or you
// do not trust it, replace the authority.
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
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry.
const Name = "pki"

// Role is the section pki.
type Role struct {
	// The authority's certificate in PEM, or !file with its path. With it, and
	// sslmode=verify-full, clients can be sure to talk to this cluster, and replicas to
	// copy from their leader. Without it, PostgreSQL has TLS only if postgres.parameters
	// has ssl and a certificate, which take precedence over this section. `pgrun init`
	// makes an authority, and rotate-ca.yml replaces it. If there are several
	// certificates, the first is the one that signs. To end TLS in a running cluster, take
	// the section out and write `ssl: off` into postgres.parameters.
	CACertificate config.Text `yaml:"ca_certificate"`
	// The authority's private key in PEM, not encrypted. Whoever has it can pass for
	// any server of the cluster, and get into etcd. pgrun never sends it to a host; with
	// --local each host must have it.
	CAKey config.Secret `yaml:"ca_key"`
	// A program that signs certificates, in place of ca_key, as a list of arguments: the client
	// of Vault, step-ca or a cloud's authority. The machine that runs pgrun (with --local, the
	// host) starts it without a shell, in the folder of the file that names it. The program
	// reads a certificate request in PEM from its standard input. Within 30 seconds it must
	// print the certificate in PEM, followed by any intermediate certificates. It runs for
	// several hosts at the same time, which `openssl x509 -CAcreateserial` cannot. The certificate
	// must have all names and uses of the request. With members, or where pgBackRest speaks TLS, a
	// certificate that is requested for servers only must not be valid for clients: it would open
	// etcd, or the backups. An example for Vault: [vault, write, -field=certificate,
	// pki/sign-verbatim, csr=-, ttl=8760h]. With members, write ttl=43800h:
	// the cluster has no leader once the members' certificates have expired. Error messages of
	// the program are shown and sent to the host, so they must not contain secrets. In
	// ca_certificate, write the certificate of the authority that signs first, and that of its
	// root after it. With members, or a host in the group backup, the authority must be a root
	// itself, such as a mount of its own in Vault.
	SignCommand config.Command `yaml:"sign_command"`
	// The certificate of the authority that is to replace the one in ca_certificate.
	// `pgrun init --next` makes it, and rotate-ca.yml does the replacement; site.yml does
	// not. Clients that verify the server need both certificates before that. Afterwards,
	// move the new certificate to ca_certificate and its key to ca_key, and take
	// next_certificate and next_key out of the inventory.
	NextCertificate config.Text `yaml:"next_certificate"`
	// The private key of next_certificate. Like ca_key, it is never sent to a host.
	NextKey config.Secret `yaml:"next_key"`
	// In place of next_key, the program that signs for the next authority, as sign_command
	// does for this one.
	NextSignCommand config.Command `yaml:"next_sign_command"`
	// Further names or addresses by which clients reach the cluster, such as a name in
	// DNS that leads to the balancers. The certificates have the hosts' names and
	// addresses in the inventory, and those of the balancers. By any other name,
	// clients with sslmode=verify-full refuse to connect. pgrun warns if a certificate in
	// postgres.parameters is for none of these names.
	Names []string `yaml:"names"`
	// Lets clients of cluster.networks in only with TLS. Without it, a client that does not
	// ask for TLS sends its queries, and gets their results, unencrypted.
	// The drivers of most languages use TLS wherever the server offers it. The default
	// is false, so that a cluster that runs can get certificates first; `pgrun init`
	// writes true. Rules of postgres.hba stay as they are.
	Required bool `yaml:"required"`
	// TLS between the members of the cluster: etcd answers only those who have a
	// certificate of the cluster for that, and Patroni's REST API proves who it is.
	// Without it, whoever reaches etcd's port decides who leads, and can run programs
	// on the database hosts. etcd cannot change this while it runs, so only a new
	// cluster can get it: the default is false for those that exist, and `pgrun
	// init` writes true. The members must reach each other at the addresses of the
	// inventory, without NAT. The authority must sign for nobody else.
	Members bool `yaml:"members"`
}

// New returns the section with its defaults: no TLS, as in clusters that were built
// without it.
func New() runner.Role { return &Role{} }

// BaseRole has built-in playbooks run the role without a section too.
func (*Role) BaseRole() {}

// On reports whether the cluster has certificates.
func (r *Role) On() bool { return r.CACertificate != "" }

// HostRule is the kind of line in pg_hba.conf that lets clients in.
func (r *Role) HostRule() string {
	if r.On() && r.Required {
		return "hostssl"
	}
	return "host"
}

// Between reports whether members speak TLS with each other.
func (r *Role) Between() bool { return r.On() && r.Members }

// Address returns where a service for the other members answers.
func (r *Role) Address(host netip.Addr, port int) runner.Address {
	a := runner.HTTP(host, port)
	if r.Between() {
		a.Scheme = "https"
	}
	return a
}

// Authority returns the certificates by which clients verify the servers: two while one
// authority replaces another.
func (r *Role) Authority() string {
	if r.NextCertificate == "" {
		return string(r.CACertificate)
	}
	return r.both()
}

// Kept names what never leaves the controller.
func (r *Role) Kept() []string {
	return []string{"ca_key", "sign_command", "next_key", "next_sign_command"}
}

// Publish returns a digest, by which the hosts see that they have the same authority,
// and the same clients.
func (r *Role) Publish(*runner.View) any {
	if !r.On() {
		return nil
	}
	return fmt.Sprintf("%x %t %t", sha256.Sum256([]byte(r.CACertificate+r.NextCertificate)), r.Required, r.Members)
}

// serves reports whether a host runs a service of the cluster. Such hosts take turns
// through etcd, and ask Patroni.
func serves(host runner.Peer) bool {
	return slices.ContainsFunc([]string{"etcd", "postgres", "poolers", "balancers", "backup"}, host.In)
}

// Claims returns the certificate with which pgrun asks the members. Whoever has its key
// decides who leads, so a host without a service of the cluster gets none.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !r.Between() || !serves(v.Host) {
		return runner.Claims{}
	}
	return runner.Claims{Certificates: []runner.Certificate{{Purpose: own, Owner: "root", Client: true}}}
}

// Apply makes that certificate, or deletes its key on a host that no longer runs a service of
// the cluster. The services have their own certificates made when they need them (Ensure). Those
// that open other services are replaced here, before the run interrupts anything: the authority
// may have to be set up for that.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if r.Between() && !serves(t.Host) {
		return t.Ensure(ctx, modules.File{Path: FolderOf(t.View).Key(own), Absent: true})
	}
	if err := Ensure(ctx, t, Name); err != nil {
		return err
	}
	if err := r.trustPartner(ctx, t); err != nil {
		return err
	}
	return r.narrow(ctx, t)
}

// folder has the certificates and keys of a host that is not a guest.
const folder = "/etc/ssl/pgrun"

// CertificatePath returns where the certificate for a purpose is. Its service reads it
// again when it changes. Roles that run on guests use FolderOf.
func CertificatePath(purpose string) string { return Folder(folder).Certificate(purpose) }

// KeyPath returns where the private key for a purpose is.
func KeyPath(purpose string) string { return Folder(folder).Key(purpose) }

// Folder has the certificates and keys of a host.
type Folder string

// FolderOf returns the folder of this host. A guest has its own, since it has another authority.
func FolderOf(v *runner.View) Folder { return Folder(folder + v.Suffix()) }

// Authority returns the file with the authorities that the host knows.
func (f Folder) Authority() string { return f.Certificate("ca") }

// Certificate returns the file with the certificate for a purpose.
func (f Folder) Certificate(purpose string) string { return string(f) + "/" + purpose + ".crt" }

// Key returns the file with the private key for a purpose.
func (f Folder) Key(purpose string) string { return string(f) + "/" + purpose + ".key" }

// TLS returns the files for a request with the certificate for a purpose.
func (f Folder) TLS(purpose string) modules.TLS {
	return modules.TLS{Authority: f.Authority(), Certificate: f.Certificate(purpose), Key: f.Key(purpose)}
}

// Reader returns a reader that asks members with pgrun's certificate in this folder. The clients
// of Patroni and etcd do not know whether they run on a guest.
func (f Folder) Reader(r modules.Reader) modules.Reader { return reader{r, f} }

type reader struct {
	modules.Reader
	folder Folder
}

func (r reader) Get(ctx context.Context, request modules.Request) (*modules.Response, error) {
	if request.TLS.Key == KeyPath(own) {
		request.TLS = r.folder.TLS(own)
	}
	return r.Reader.Get(ctx, request)
}

// AuthorityPath is the file with the certificates by which members of the cluster
// verify each other.
const AuthorityPath = folder + "/ca.crt"

// own is the purpose of the certificate with which pgrun itself asks members.
const own = "pgrun"

// TLS returns how pgrun speaks with a service of a member: with the certificate of
// this host, unless the service speaks plain text.
func TLS(service runner.Address) modules.TLS {
	if service.Scheme != "https" {
		return modules.TLS{}
	}
	return Folder(folder).TLS(own)
}

// Own reports whether the authorities that the hosts know are the cluster's own. With the root of
// a company they also know everybody else who has a certificate from there.
func (r *Role) Own() bool { return roots(r.Authority()) }

// WillBeOwn is Own after the replacement of the authority, where one is under way.
func (r *Role) WillBeOwn() bool {
	return roots(cmp.Or(string(r.NextCertificate), string(r.CACertificate)))
}

func roots(text string) bool {
	list, _ := certificates(text) // Validate reports what cannot be read
	return !slices.ContainsFunc(list, func(c *x509.Certificate) bool { return !root(c) })
}

// validatePeers compares with the other database hosts: clients know one authority,
// whoever leads. Members that speak TLS with each other are hosts of all groups.
func (r *Role) validatePeers(v *runner.View) {
	if r.Between() {
		validateMembers(v)
		return
	}
	if _, serves := v.Host.Door(runner.DoorServer); !serves {
		return
	}
	if others := v.ServersUnlike(Name); len(others) > 0 {
		v.Problem("", "is not the same on %s: clients of one host would not get into the other when that leads. "+
			"Write the section pki where it applies to all hosts of the cluster", others[0].Name)
	}
}

func validateMembers(v *runner.View) {
	type section string
	own := v.Host.Told[Name]
	others := runner.Unlike(v, section(own), func(p runner.Peer) bool { return !bytes.Equal(p.Told[Name], own) })
	if len(others) > 0 {
		v.Problem("members", "is true, and the section pki is not the same on %s: "+
			"the hosts would not reach each other. Write the section where it applies to all hosts of the cluster",
			others[0].Name)
	}
}

// leave takes from the host that leaves the cluster the keys with which it gets into etcd.
func leave(ctx context.Context, t *runner.Target) error {
	if t.Host.Name != t.Given[naming.Departing] {
		return nil
	}
	for _, c := range t.Host.Certificates() {
		if !c.Client {
			continue
		}
		if err := t.Ensure(ctx, modules.File{Path: FolderOf(t.View).Key(c.Purpose), Absent: true}); err != nil {
			return err
		}
	}
	return nil
}
