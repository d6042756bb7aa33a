//go:build integration

package brokenlab

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

const (
	tempTableSource = "https://commandprompt.com/blog/part-5-temp-tables-and-xid-wraparound-in-single-db-clusters"
	poolerCert      = "/etc/ssl/pgrun/pgbouncer.crt"
)

var someRefused = impact{writes: states{"partly"}, reads: states{"partly"}}

// outlookRows are faults that keep clients out of a running cluster, or will soon.
var outlookRows = []Row{
	{
		name: "wraparound_near", source: tempTableSource, code: "xid-wraparound", onlyWarns: true,
		facts:  []string{"14 million", `database "app"`, `temporary table pg_temp_\d+\.forgotten of session \d+`},
		inject: func(s *scene) { s.ageTempTable(2_130_000_000) },
		undo:   (*scene).dropTempTable,
	},
	{
		name: "wraparound_stop", source: tempTableSource, code: "xid-wraparound", failsRun: true,
		facts: []string{"writes are refused", `database "app"`, "temporary table"}, impact: impact{writes: no},
		inject: func(s *scene) {
			s.ageTempTable(2_144_600_000)
			s.awaitWriteFailure()
		},
		undo: func(s *scene) {
			s.dropTempTable()
			s.run("resume.yml").Want(s.t, 0) // the advice may have got as far as the pause
		},
	},
	{
		name: "password_expired", source: "https://thesev1database.com/cookbook/password-authentication-failed/",
		code: "password-expired", facts: []string{`role "app"`, "expired"}, impact: someRefused, onlyWarns: true,
		inject: (*scene).expirePassword, undo: (*scene).renewPassword,
	},
	{
		name: "database_closed", code: "database-closed", facts: []string{`database "app"`, "limit of 0"},
		impact: someRefused, onlyWarns: true,
		inject: func(s *scene) { harness.SQL(s.t, s.leader, "ALTER DATABASE app CONNECTION LIMIT 0") },
		undo:   func(s *scene) { harness.SQL(s.t, s.leader, "ALTER DATABASE app CONNECTION LIMIT -1") },
	},
	{
		name: "connections_not_allowed", code: "database-closed",
		facts:  []string{`database "app"`, "allows no connections"},
		impact: someRefused, onlyWarns: true, unchecked: "extension plpgsql in app",
		inject: func(s *scene) {
			s.wantExtension()
			harness.SQL(s.t, s.leader, "ALTER DATABASE app ALLOW_CONNECTIONS false")
		},
		undo: func(s *scene) { harness.SQL(s.t, s.leader, "ALTER DATABASE app ALLOW_CONNECTIONS true") },
	},
	{
		name: "certificate_expired", source: "https://github.com/openfoodfoundation/ofn-install/issues/872",
		code: "certificate-expired", facts: []string{"lb1", "clients that verify the server are refused"},
		impact: impact{writes: states{"partly"}},
		inject: (*scene).expirePoolerCertificate,
		undo:   func(s *scene) { s.Site(s.t).Want(s.t, 0) },
	},
	{
		name: "certificate_and_password", code: "password-expired", facts: []string{`role "app"`, "expired"},
		second: &Row{code: "certificate-expired", facts: []string{"lb1", "pgbouncer"}}, impact: someRefused,
		inject: func(s *scene) {
			s.expirePassword()
			s.expirePoolerCertificate()
		},
		undo: func(s *scene) {
			s.renewPassword()
			s.Site(s.t).Want(s.t, 0)
		},
	},
}

// tempSession runs the statements that are appended to a file. It outlives a failed row, so that the undo can use it.
const tempSession = `echo 'CREATE TEMP TABLE forgotten (n int);' >/run/forgotten.sql
systemd-run --collect --unit=forgotten --uid=postgres sh -c 'tail -f /run/forgotten.sql | psql -X app'`

// ageTempTable sets the ages in the catalog, since billions of transactions would take hours. The vacuum of another
// database makes PostgreSQL derive its limits from them.
func (s *scene) ageTempTable(age int) {
	s.shell(s.leader, "systemctl stop forgotten || true\n"+tempSession)
	harness.AwaitAnswer(s.t, s.leader, "app", "SELECT count(*) FROM pg_class WHERE relname = 'forgotten'", "1")
	xid := fmt.Sprintf("((txid_current() - %d) & 4294967295)::text::xid", age)
	harness.AppSQL(s.t, s.leader, "UPDATE pg_class SET relfrozenxid = "+xid+" WHERE relname = 'forgotten';"+
		"UPDATE pg_database SET datfrozenxid = "+xid+" WHERE datname = 'app'")
	harness.SQL(s.t, s.leader, "VACUUM (FREEZE, TRUNCATE off)")
}

func (s *scene) dropTempTable() {
	s.shell(s.leader, "echo 'VACUUM forgotten; DROP TABLE forgotten;' >>/run/forgotten.sql")
	harness.AwaitAnswer(s.t, s.leader, "app", "SELECT count(*) FROM pg_class WHERE relname = 'forgotten'", "0")
	harness.AppSQL(s.t, s.leader, "VACUUM (TRUNCATE off)")
}

func (s *scene) expirePassword() {
	harness.SQL(s.t, s.leader, "ALTER ROLE app VALID UNTIL '2020-01-01'")
	s.awaitWriteFailure()
}

func (s *scene) renewPassword() { harness.SQL(s.t, s.leader, "ALTER ROLE app VALID UNTIL 'infinity'") }

// expirePoolerCertificate signs the same certificate with past dates.
func (s *scene) expirePoolerCertificate() {
	ca, err := tls.LoadX509KeyPair(filepath.Join(s.Dir, "ca.crt"), filepath.Join(s.Dir, "secrets/ca.key"))
	harness.Must(s.t, err)
	block, _ := pem.Decode([]byte(s.shell(s.balancer, "cat "+poolerCert)))
	certificate, err := x509.ParseCertificate(block.Bytes)
	harness.Must(s.t, err)
	certificate.NotBefore, certificate.NotAfter = time.Now().AddDate(-1, 0, 0), time.Now().Add(-time.Hour)
	block.Bytes, err = x509.CreateCertificate(rand.Reader, certificate, ca.Leaf, certificate.PublicKey, ca.PrivateKey)
	harness.Must(s.t, err)
	s.shell(s.balancer, fmt.Sprintf("printf %%s '%s' >%s; systemctl restart pgbouncer", pem.EncodeToMemory(block),
		poolerCert))
	s.awaitWriteFailure()
}
