//go:build integration

package clients

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const password = "a-password-of-the-test"

// clientLab is a cluster whose host db1 also runs psql, with the client certificates in /root.
type clientLab struct {
	*harness.Cluster
	dir string
}

func startClientLab(t *testing.T, config lab.Config) clientLab {
	c := clientLab{harness.StartLab(t, config), t.TempDir()}
	harness.Run(t, "init", filepath.Join(c.dir, "inventory.yml")).Want(t, 0)
	harness.WriteFile(t, filepath.Join(c.dir, "secrets", "test"), password)
	for name, path := range map[string]string{"cluster.crt": "ca.crt", "cluster.key": "secrets/ca.key"} {
		text := string(harness.ReadFile(t, filepath.Join(c.dir, path)))
		_, err := c.Host("db1").Feed(t.Context(), strings.NewReader(text), "tee", "/root/"+name)
		harness.Must(t, err)
	}
	harness.WriteFile(t, filepath.Join(c.dir, "clients.crt"), harness.Exec(t, c.Host("db1"), "sh", "-ec", `cd /root
exec 2>openssl.log
openssl req -x509 -nodes -subj /CN=clients -keyout clients.key -out clients.crt
for ca in cluster clients; do for role in etl mixed twice; do
  openssl req -new -nodes -subj /CN=$role -keyout $ca-$role.key |
    openssl x509 -req -CA $ca.crt -CAkey $ca.key -out $ca-$role.crt
done; done
cat clients.crt`))
	return c
}

// writeInventory returns the flags for a cluster with poolers on a group, and further keys of the section postgres.
func (c clientLab) writeInventory(t *testing.T, poolers, keys string) []string {
	path := filepath.Join(c.dir, poolers+".yml")
	text := fmt.Sprintf(`all:
  vars:
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    pgbouncer: {password: !file secrets/pooler}
poolers: {children: {%s: {}}}
postgres:
  vars:
    postgres:
      %s
      roles:
        - {name: app, password: !file secrets/test}
        - {name: mixed, password: !file secrets/test}
        - {name: twice, password: !file secrets/test}
        - {name: etl}
        - {name: alice}
        - {name: nobody}
        - {name: dba, superuser: true}
      hba:
        - {type: hostssl, user: "etl,mixed", address: %[3]s, method: cert}
        - {type: hostssl, user: twice, address: %[3]s, options: {clientcert: verify-full}}
        - {type: hostssl, user: "alice,dba,boss", address: %[3]s, method: ldap,
           options: {ldapserver: 127.0.0.1, ldapport: "3890", ldapprefix: "cn=", ldapsuffix: ",dc=test"}}
`, poolers, keys, c.Subnet)
	if c.Host("backup1") != nil {
		text = strings.Replace(text, "poolers:", "    pgbackrest: {cipher_pass: !file secrets/test}\n"+
			"backup: {hosts: {backup1: {}}}\npoolers:", 1)
	}
	harness.WriteFile(t, path, text)
	return []string{"-i", path}
}

// psqlArgv returns the command that runs a statement at a port. Options override those of the role app.
func (c clientLab) psqlArgv(host string, port int, options, statement string) []string {
	return []string{"psql", "-XAtwc", statement, fmt.Sprintf("host=%s port=%d dbname=app user=app password=%s "+
		"connect_timeout=10 sslmode=verify-full sslrootcert=/root/cluster.crt %s",
		c.Host(host).Address, port, password, options)}
}

type endpoint struct {
	host   string
	port   int
	pooled bool
}

func (c clientLab) wantLogin(t *testing.T, e endpoint, role, options string, want bool) {
	t.Helper()
	argv := c.psqlArgv(e.host, e.port, "user="+role+" "+options, "SELECT current_user")
	out, err := c.Host("db1").Exec(t.Context(), argv...)
	if got := strings.TrimSpace(out) == role; got != want {
		t.Errorf("%v, %s %s: logged in: %t, want %t: %v", e, role, options, got, want, err)
	}
}

// checkCertificates tries each kind of login. The cluster trusts the CA ca for clients, and not the other one.
func (c clientLab) checkCertificates(t *testing.T, e endpoint, ca, other string) {
	with := func(ca, role string) string {
		return fmt.Sprintf("sslcert=/root/%s-%s.crt sslkey=/root/%[1]s-%[2]s.key", ca, role)
	}
	c.wantLogin(t, e, "app", "", true)
	c.wantLogin(t, e, "etl", with(ca, "etl")+" password=''", true)
	c.wantLogin(t, e, "mixed", with(ca, "mixed")+" password=''", true)
	c.wantLogin(t, e, "twice", with(ca, "twice"), !e.pooled)
	c.wantLogin(t, e, "etl", with(other, "etl"), false)
	c.wantLogin(t, e, "etl", with(ca, "mixed"), false)
	c.wantLogin(t, e, "mixed", "", false)
	c.wantLogin(t, e, "mixed", "sslmode=disable", false)
	c.wantLogin(t, e, "twice", "", false)
	c.wantLogin(t, e, "twice", with(ca, "twice")+" password=wrong", false)
	c.wantLogin(t, e, "nobody", "password=md5", false)
}

// checkLDAP runs after logins with a password, which must not turn LDAP off.
func (c clientLab) checkLDAP(t *testing.T, e endpoint) {
	database := "dbname=app"
	if e.pooled {
		database = "dbname=app_ldap"
	}
	c.wantLogin(t, e, "app", "dbname=app_ldap", false)
	c.wantLogin(t, e, "alice", database, c.Release == "forky")
	c.wantLogin(t, e, "alice", database+" password=wrong", false)
}

// checkLogins puts the pooler on the balancer, with the cluster's CA for clients, and then on the database hosts, with
// a separate CA. It returns the flags of the second inventory.
func (c clientLab) checkLogins(t *testing.T, keys string) []string {
	c.checkOnBalancer(t, keys)
	return c.checkOnDatabaseHosts(t, keys)
}

func (c clientLab) checkOnBalancer(t *testing.T, keys string) []string {
	front := c.writeInventory(t, "balancers", keys+"\n      client_ca: !file ca.crt")
	r := c.Site(t, front...).Want(t, 0)
	r.WantMentions(t, "also open etcd", "on port 6432, this rule's clients are rejected: PgBouncer cannot require both")
	if got := strings.Contains(r.Output(), "LDAP needs 1.25"); got == (c.Release == "forky") {
		t.Errorf("a warning of PgBouncer's version: %t", got)
	}
	for _, e := range []endpoint{{"db1", 5432, false}, {"lb1", 5000, false}, {"lb1", 5001, false}, {"lb1", 6432, true}} {
		c.checkCertificates(t, e, "cluster", "clients")
		c.checkLDAP(t, e)
	}
	c.Site(t, front...).WantUnchanged(t, len(c.Hosts))
	return front
}

func (c clientLab) checkOnDatabaseHosts(t *testing.T, keys string) []string {
	harness.Exec(t, c.Host("lb1"), "systemctl", "disable", "--now", "pgbouncer")
	beside := c.writeInventory(t, "postgres", keys+"\n      client_ca: !file clients.crt")
	c.Site(t, beside...).Want(t, 0).WantMentions(t, "on ports 5000, 5001, 5002, 5003, 6432, this rule's clients")
	c.Site(t, beside...).WantUnchanged(t, len(c.Hosts))
	for _, e := range []endpoint{{"db1", 5432, false}, {"lb1", 5000, true}, {"lb1", 5001, true}, {"db1", 6432, true}} {
		c.checkCertificates(t, e, "clients", "cluster")
		c.checkLDAP(t, e)
	}
	return beside
}
