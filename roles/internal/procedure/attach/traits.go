package attach

import (
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/internal/guard/traits"
	"github.com/pgrun/pgrun/roles/etcd"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// These roles have traits, which are for the engine. So they are no method of the public section.

// Etcd attaches the traits of the role etcd.
func Etcd(section runner.Role) runner.Role { return etcdRole{section.(*etcd.Role)} }

type etcdRole struct{ *etcd.Role }

func (etcdRole) Traits() traits.Traits { return traits.Traits{ProbeRank: 4} }

// HAProxy attaches the traits of the role haproxy.
func HAProxy(section runner.Role) runner.Role { return haproxyRole{section.(*haproxy.Role)} }

type haproxyRole struct{ *haproxy.Role }

// HAProxy passes each probe on to the primary, where those of all hosts would delay the clients' logins. So a balancer
// finds its packet loss by its own probes, unless it has failed.
func (haproxyRole) Traits() traits.Traits {
	return traits.Traits{ProbeRank: 2, IsProbedOnlyIfFailed: true}
}

// PgBouncer attaches the traits of the role pgbouncer.
func PgBouncer(section runner.Role) runner.Role { return pgbouncerRole{section.(*pgbouncer.Role)} }

type pgbouncerRole struct{ *pgbouncer.Role }

func (pgbouncerRole) Traits() traits.Traits { return traits.Traits{WritesSettings: true} }

// Monitor attaches the traits of the role pgmonitor.
func Monitor(section runner.Role) runner.Role { return pgmonitorRole{section.(*pgmonitor.Role)} }

type pgmonitorRole struct{ *pgmonitor.Role }

func (pgmonitorRole) Traits() traits.Traits {
	return traits.Traits{SharedSecrets: []traits.SharedSecret{{
		Key: "password", Between: traits.WatchedAndMonitorHosts,
		Report: func(v *runner.View, monitor string) {
			v.Problem("password", "differs between %s and its monitor host %s, so no metrics would be collected: set a "+
				"single password in the group \"all\"", v.Cluster, monitor)
		},
	}}}
}

// PKI attaches the traits of the role pki.
func PKI(section runner.Role) runner.Role { return pkiRole{section.(*pki.Role)} }

type pkiRole struct{ *pki.Role }

func (pkiRole) Traits() traits.Traits {
	return traits.Traits{
		// No host has a copy of this secret.
		IfUnreadable: map[string]string{"ca_key": "If the key is lost, remove ca_key, create a new CA with " +
			"`pgrun init --next`, and run `pgrun rotate-ca.yml`"},
		// The old value would also keep the run from reaching the services.
		IfStale: map[string]string{"ca_certificate": "The hosts trust another CA than this inventory has."},
	}
}

// Postgres attaches the traits of the role postgres.
func Postgres(section runner.Role) runner.Role { return postgresRole{section.(*postgres.Role)} }

type postgresRole struct{ *postgres.Role }

func (postgresRole) Traits() traits.Traits { return traits.Traits{WritesSettings: true, ProbeRank: 1} }

// Its port is never probed, since its short
// listen queue drops connections by itself.
func (*memberRole) Traits() traits.Traits { return traits.Traits{WritesSettings: true} }

func (backupRole) Traits() traits.Traits {
	// A backup host's own password would also apply to the repository in S3. The database hosts could not archive to a
	// repository that it creates.
	bucket := traits.SharedSecret{
		Key: "cipher_pass", Between: traits.BackupAndDatabaseHosts, Find: findBucketPassword,
		Report: func(v *runner.View, other string) {
			v.Problem("s3", "would have different passwords on %s and %s: set pgbackrest.s3.cipher_pass once, for all hosts",
				v.Host.Name, other)
		},
	}
	return traits.Traits{WritesSettings: true, ProbeRank: 3, SharedSecrets: []traits.SharedSecret{bucket}}
}

func findBucketPassword(section *yaml.Node) *yaml.Node {
	_, s3 := yamlnode.Get(section, "s3")
	if s3 == nil || s3.Kind != yaml.MappingNode {
		return nil
	}
	_, password := yamlnode.Get(s3, "cipher_pass")
	if password == nil {
		_, password = yamlnode.Get(section, "cipher_pass")
	}
	return password
}
