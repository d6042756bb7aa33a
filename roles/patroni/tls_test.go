package patroni_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func pkiSection(t *testing.T) string {
	t.Helper()
	certificate, key, err := pki.NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	return "{ca_certificate: " + strconv.Quote(string(certificate)) + ", ca_key: " + strconv.Quote(string(key)) +
		", members: false, required: false}"
}

// memberTLSSection has TLS between the members too.
func memberTLSSection(t *testing.T) string {
	return strings.Replace(pkiSection(t), "members: false", "members: true", 1)
}

// A cluster that runs gets certificates, and new ones, by reloads alone.
func TestRunningClusterGetsCertificates(t *testing.T) {
	m := newMachine(t, "db1")
	apply(t, threeMembers(nil), "db1", m, false)
	first, second := pkiSection(t), pkiSection(t)
	for i, c := range []struct {
		section string
		log     []string
	}{
		{first, []string{
			"mkdir /etc/ssl/pgrun", "write /etc/ssl/pgrun/ca.crt", "write /etc/ssl/pgrun/postgres.key", "write /etc/ssl/pgrun/postgres.crt",
			"write /run/pgrun/units/patroni.service.former", "write /run/pgrun/patroni-etcd.json",
			"write /etc/patroni/config.yml", "job reload patroni.service",
			"exec journalctl", "remove /run/pgrun/units/patroni.service.former", "write /run/pgrun/units/patroni.service.json",
		}},
		{first, nil},
		{second, []string{"write /etc/ssl/pgrun/ca.crt", "write /etc/ssl/pgrun/postgres.crt", "job reload patroni.service",
			"exec journalctl", "write /run/pgrun/units/patroni.service.json"}},
		{second, nil},
	} {
		if i == 2 {
			m.Delete(pki.AuthorityPath) // the host was down during the CA rotation
		}
		m.ClearLog()
		apply(t, threeMembers(map[string]string{"pki": c.section}), "db1", m, false)
		if got := loggedActions(m.Log()); !slices.Equal(got, c.log) {
			t.Errorf("did\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(c.log, "\n"))
		}
	}
}

// loggedActions returns the lines of a host's log without the written content.
func loggedActions(log string) []string {
	var list []string
	for line := range strings.Lines(log) {
		if words := strings.Fields(line); words[0] != "|" && words[0] != "validated" {
			list = append(list, strings.Join(words[:min(len(words), 3)], " "))
		}
	}
	for i, line := range list { // without owner and mode
		if words := strings.Fields(line); words[0] != "job" {
			list[i] = strings.Join(words[:2], " ")
		}
	}
	return list
}

// TLS is enforced for clients only if it is required and available.
func TestRequiredTLS(t *testing.T) {
	signed := strings.Replace(pkiSection(t), "required: false", "required: true", 1)
	cluster := threeMembers(map[string]string{"pki": signed})
	text, err := cluster.Role(t, "db1", "patroni").(*patroni.Role).Render(cluster.Observer(t, "db1", "patroni", nil), postgres.Machine{CPUs: 2, Memory: 4 << 30, Disk: 100 << 30})
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if strings.Contains(line, " all all ") && strings.HasSuffix(line, " scram-sha-256\n") &&
			!strings.Contains(line, "hostssl") && !strings.Contains(line, "127.0.0.1") && !strings.Contains(line, "::1") && !strings.Contains(line, "local") {
			t.Errorf("lets in without TLS: %s", line)
		}
	}
	if !strings.Contains(string(text), "hostssl all all ") {
		t.Errorf("lets nobody in:\n%s", text)
	}
	for parameters, want := range map[string]string{
		"{ssl: off}": "postgres.parameters.ssl is off",
		"{ssl_cert_file: /etc/own.crt, ssl_key_file: /etc/own.key}":          `add "ssl: on" to postgres.parameters`,
		"{ssl: on, ssl_cert_file: /etc/own.crt, ssl_key_file: /etc/own.key}": "",
	} {
		cluster = threeMembers(map[string]string{"pki": signed, "postgres": "parameters: " + parameters})
		if got := strings.Join(cluster.Validate(t, "db1", "patroni").Lines(), "\n"); !strings.Contains(got, want) || (want == "") != (got == "") {
			t.Errorf("%s: got %q, want %q", parameters, got, want)
		}
	}
}

// TLS that is set up in the section postgres is left alone.
func TestTLS(t *testing.T) {
	for _, c := range []struct {
		pki, postgres string
		want          []string
	}{
		{"", "", nil},
		{pkiSection(t), "", []string{"ssl: \"on\"", "ssl_cert_file: /etc/ssl/pgrun/postgres.crt",
			"ssl_key_file: /etc/ssl/pgrun/postgres.key", "ssl_min_protocol_version: TLSv1.2"}},
		{pkiSection(t), "parameters: {SSL_min_protocol_version: TLSv1.3}",
			[]string{"ssl: \"on\"", "ssl_cert_file: /etc/ssl/pgrun/postgres.crt", "ssl_key_file: /etc/ssl/pgrun/postgres.key"}},
		{pkiSection(t), "parameters: {ssl: on, ssl_cert_file: /etc/own.crt}", nil},
	} {
		cluster := threeMembers(map[string]string{"pki": c.pki, "postgres": c.postgres})
		text, err := cluster.Role(t, "db1", "patroni").(*patroni.Role).Render(cluster.Observer(t, "db1", "patroni", nil), postgres.Machine{CPUs: 2, Memory: 4 << 30, Disk: 100 << 30})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for line := range strings.Lines(string(text)) {
			if strings.HasPrefix(line, "        ssl") && !strings.Contains(line, "passphrase") {
				got = append(got, strings.TrimSpace(line))
			}
		}
		view, _ := cluster.View(t, "db1", "patroni")
		if !slices.Equal(got, c.want) || (c.want == nil) != (len(view.Host.Certificates()) == 0) {
			t.Errorf("%s: got %q, want %q", c.postgres, got, c.want)
		}
	}
}

// A section that is missing by mistake, such as in a file that was not passed, does not turn TLS off.
func TestTLSEndsOnlyOnPurpose(t *testing.T) {
	m := newMachine(t, "db1")
	apply(t, threeMembers(map[string]string{"pki": pkiSection(t)}), "db1", m, false)
	for _, c := range []struct {
		parameters string
		refused    bool
	}{{"{}", true}, {"{ssl_cert_file: /etc/own.crt, ssl_key_file: /etc/own.key}", true}, {"{ssl: off}", false}} {
		cluster := threeMembers(map[string]string{"postgres": "parameters: " + c.parameters})
		target, _ := cluster.Target(t, "db1", "patroni", m, false)
		err := cluster.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
		if said := runner.IsRefused(err) && strings.Contains(err.Error(), "PostgreSQL would lose TLS"); said != c.refused || err != nil && !said {
			t.Errorf("%s: %v", c.parameters, err)
		}
	}
	apply(t, threeMembers(map[string]string{"postgres": "parameters: {ssl: off}"}), "db1", m, false)
	cluster := threeMembers(nil)
	target, _ := cluster.Target(t, "db1", "patroni", m, false)
	if err := cluster.Action(t, "db1", "patroni", "check").Do(t.Context(), target); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}
