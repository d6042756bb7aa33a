package pgbouncer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
)

func TestParametersAreWrittenAsPgBouncerReadsThem(t *testing.T) {
	for given, want := range map[string]string{
		"log_stats: false":                   "log_stats = 0",
		"log_stats: On":                      "log_stats = 1",
		"log_stats: 1, verbose: null":        "log_stats = 1",
		"query_timeout: 0.5":                 "query_timeout = 0.5",
		"query_timeout: 5min":                "query_timeout = 300",
		"query_timeout: 250 ms":              "query_timeout = 0.25",
		"min_pool_size: '010'":               "min_pool_size = 10",
		"client_tls_protocols: TLSv1.3":      "client_tls_protocols = tlsv1.3",
		`server_reset_query: "RESET ALL;\n"`: "server_reset_query = RESET ALL;",
		"ignore_startup_parameters: options": "geqo, ssl_renegotiation_limit, options",
	} {
		h := newMachine("1.24.1-1")
		if _, err := newInventory("parameters: {"+given+"}", "").Apply(t, "db1", "pgbouncer", h, false); err != nil {
			t.Fatal(err)
		}
		if got := h.Content("/etc/pgbouncer/pgbouncer.ini"); !strings.HasSuffix(got, want+"\n") {
			t.Errorf("%s gives\n%s", given, got)
		}
	}
}

func TestBadParametersAreReported(t *testing.T) {
	for given, want := range map[string]string{
		"query_timout: 5":                  `did you mean "query_timeout"`,
		"max_client_conn: 5":               "use pgbouncer.max_clients",
		"auth_query: x":                    "cannot be changed",
		"query_timeout: -1":                "is not a duration",
		"query_timeout: -1s":               "is not a duration",
		"query_timeout: ''":                "is not a duration",
		"query_timeout: '1,5'":             "is not a duration",
		"log_stats: 2":                     "neither true nor false",
		"tcp_keepcnt: 128":                 "from 0 to 127",
		"min_pool_size: 1.5":               "not a whole number",
		"client_tls_protocols: sslv3":      "is not supported",
		"track_extra_parameters: [a]":      "must be a string",
		"track_extra_parameters: a;b":      "separate their names by commas",
		`server_check_query: "a\n[users]"`: "has a line break",
		"query_wait_timeout: 10":           "warning: parameters.query_wait_timeout: clients get errors after 10 s",
	} {
		c := inFront(t, password+"\nparameters: {"+given+"}")
		if got := strings.Join(c.Validate(t, "lb1", "pgbouncer").Lines(), "\n"); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", given, got, want)
		}
	}
}

func TestAParameterOfANewerVersionIsRefused(t *testing.T) {
	c := newInventory("parameters: {transaction_timeout: 60}", "")
	for version, refused := range map[string]bool{"1.24.1-1": true, "1.25.0-1": false} {
		h := newMachine(version)
		_, err := c.Apply(t, "db1", "pgbouncer", h, false)
		written := strings.Contains(h.Content("/etc/pgbouncer/pgbouncer.ini"), "transaction_timeout")
		if strings.Contains(fmt.Sprint(err), "needs PgBouncer 1.25") != refused || written == refused {
			t.Errorf("%s: written: %t, %v", version, written, err)
		}
	}
}

func TestTheWaitFollowsTheRTO(t *testing.T) {
	for _, c := range []struct{ patroni, section, want string }{
		{"rto: fast", "", "40"}, {"rto: wide", "", "155"}, {"ttl: 40", "", "56"}, {"", "wait_for_failover: false", ""},
	} {
		cluster, h := inFront(t, password+"\n"+c.section), newMachine("1.24.1-1")
		cluster.Hosts[0].Sections["patroni"] = c.patroni
		h.Offer(fake.Package{Name: "postgresql-client-17", Version: "17.6-1"})
		if _, err := cluster.Apply(t, "lb1", "pgbouncer", h, false); err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(h.Content("/etc/pgbouncer/pgbouncer.ini"), "query_wait_timeout = ")
		if got, _, _ := strings.Cut(rest, "\n"); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
