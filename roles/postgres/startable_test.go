package postgres_test

import (
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// The postgres binary accepts each of these values, and a running server loads most of them on reload, but no server
// starts with them.
func TestSettingsWithWhichNoServerStarts(t *testing.T) {
	const tls = "{ssl: on, ssl_cert_file: /etc/ssl/db.crt, ssl_key_file: /etc/ssl/db.key}"
	certificate := func(owner string, mode fs.FileMode) func(*fake.Host) {
		return func(h *fake.Host) {
			h.Put("/etc/ssl/db.crt", "c")
			h.Put("/etc/ssl/db.key", "k", modules.Attributes{Owner: owner, Mode: mode})
		}
	}
	pages := map[string]string{"shared_buffers": "131072"}
	running := func(h *fake.Host) { h.Put("/var/lib/postgresql/17/orders/postmaster.pid", "1\n") }
	for _, c := range []struct {
		name, parameters string
		printed          map[string]string
		arrange          func(*fake.Host)
		want             string // "" means none
	}{
		{"a segment of WAL", "{min_wal_size: 16MB}", map[string]string{"min_wal_size": "16"}, nil,
			"min_wal_size = 16MB: PostgreSQL needs at least 32 MB (two WAL segments)"},
		{"two segments", "{max_wal_size: 32MB}", map[string]string{"max_wal_size": "32"}, nil, ""},
		{"TLS", tls, nil, certificate("postgres", 0o600), ""},
		{"a key of root and its group", tls, nil, certificate("root", 0o640), ""},
		{"TLS without files", tls, nil, nil, "ssl = on: postgres cannot read /etc/ssl/db.crt (file does not exist); ssl = on: postgres cannot read /etc/ssl/db.key (file does not exist)"},
		{"TLS with the files of its data folder", "{ssl: yes}", map[string]string{"ssl": "on"}, nil, "postgres cannot read /var/lib/postgresql/17/orders/server.crt"},
		{"a key that others can read", tls, nil, certificate("postgres", 0o640), "ssl_key_file = /etc/ssl/db.key: " +
			"PostgreSQL requires a key owned by postgres with mode 0600, or by root with at most 0640, but this key is owned " +
			"by postgres with mode 0640"},
		{"a key of somebody else", tls, nil, certificate("app", 0o600), "this key is owned by app with mode 0600"},
		{"no TLS", "{ssl: off, ssl_cert_file: /etc/ssl/db.crt}", nil, nil, ""},
		{"a folder for logs", "{log_directory: /srv/log}", nil, func(h *fake.Host) { h.PutDir("/srv/log", modules.Attributes{Owner: "postgres"}) }, ""},
		{"a folder of a group", "{log_directory: /srv/log}", nil, func(h *fake.Host) { h.PutDir("/srv/log", modules.Attributes{Mode: 0o775}) }, ""},
		{"a folder that the server makes", "{log_directory: /srv/log}", nil, func(h *fake.Host) { h.PutDir("/srv", modules.Attributes{Owner: "postgres"}) }, ""},
		{"a folder below the data", "{log_directory: log}", nil, nil, ""},
		{"a folder that it cannot make", "{log_directory: /srv/log}", nil, func(h *fake.Host) { h.PutDir("/srv", modules.Attributes{}) }, "log_directory = /srv/log: postgres cannot write to /srv"},
		{"a folder of root", "{log_directory: /srv/log}", nil, func(h *fake.Host) { h.PutDir("/srv/log", modules.Attributes{}) }, "postgres cannot write to /srv/log"},
		{"a folder in none", "{log_directory: /srv/pg/log}", nil, nil, "log_directory = /srv/pg/log: there is no /srv/pg"},
		{"a log that goes elsewhere", "{logging_collector: off, log_directory: /srv/pg/log}", nil, nil, ""},
		{"huge pages that the kernel does not have", "{huge_pages: on}", pages, running,
			"huge_pages = on: the kernel has reserved 0 MB, but shared_buffers needs 1024 MB"},
		{"huge pages", "{huge_pages: on}", pages, func(h *fake.Host) {
			running(h)
			h.Put("/proc/meminfo", "HugePages_Total:     600\nHugepagesize:       2048 kB\n")
		}, ""},
		{"huge pages where there are some", "{huge_pages: try}", nil, running, ""},
	} {
		err := checkParametersOn(t, c.parameters, fakePostgres(c.printed), c.arrange)
		if runner.IsRefused(err) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
}

// A certificate that pgrun did not issue is checked before PostgreSQL uses it.
func TestCertificatesThatTheUserBrings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newPair := func(name string) (certificate, key string) {
			c, k, err := pki.NewAuthority(name)
			if err != nil {
				t.Fatal(err)
			}
			return string(c), string(k)
		}
		own, key := newPair("db1")
		other, otherKey := newPair("other")
		const encrypted = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMIIB\n-----END ENCRYPTED PRIVATE KEY-----\n"
		for _, c := range []struct {
			name, certificate, key, names string
			after                         time.Duration
			refused, warned               string
		}{
			{"good", own, key, "", 0, "", ""},
			{"both in one file", key + own, key + own, "", 0, "", ""},
			{"another's key", own, otherKey, "", 0, "the certificate in postgres.parameters.ssl_cert_file cannot be used: " +
				"the key in ssl_key_file belongs to another certificate", ""},
			{"a key with a passphrase", own, encrypted, "", 0, "", ""},
			{"another name", other, otherKey, "", 0, "",
				"the certificate in postgres.parameters.ssl_cert_file is for none of the names db1, 10.0.0.11, "},
			{"a balancer's name", other, otherKey, "{names: [other]}", 0, "", ""},
			{"expired", own, key, "", 11 * 365 * 24 * time.Hour, "", "expired on 2010-01-01"},
		} {
			time.Sleep(c.after)
			cluster := oneHostCluster("parameters: {ssl: on, ssl_cert_file: /etc/ssl/db.crt, ssl_key_file: /etc/ssl/db.key}")
			cluster.Hosts[0].Sections["pki"] = c.names
			h := hostWithPostgres(fakePostgres(nil))
			h.Put("/etc/ssl/db.crt", c.certificate)
			h.Put("/etc/ssl/db.key", c.key, modules.Attributes{Owner: "postgres", Mode: 0o600})
			target, steps := cluster.Target(t, "db1", "postgres", h, true)
			err := cluster.Action(t, "db1", "postgres", "check").Do(t.Context(), target)
			if runner.IsRefused(err) != (c.refused != "") || err != nil && !strings.Contains(err.Error(), c.refused) {
				t.Errorf("%s: %v, want %q", c.name, err, c.refused)
			}
			if warnings := strings.Join(steps.Warnings(), "\n"); !strings.Contains(warnings, c.warned) ||
				(c.warned == "") != (warnings == "") {
				t.Errorf("%s: warned %q, want %q", c.name, warnings, c.warned)
			}
		}
	})
}
