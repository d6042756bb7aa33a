package importer

import (
	"strings"
	"testing"
)

func TestParseSource(t *testing.T) {
	for uri, want := range map[string]string{
		"postgresql://a%40b@one,[::1]:5433/x?sslmode=require": "host='one,::1' port='5432,5433' user='a@b' dbname='o\\'k'",
		"postgresql://a:secret@one":                           "leave out the password",
		"postgresql://a@one?password=secret":                  "the only options",
		"postgresql://one":                                    "must be",
		"postgresql://a@":                                     "invalid host",
		"postgresql://a@one' user='b":                         "invalid host",
		"postgresql://a@one:99999":                            "the port",
		"postgresql://a@one?sslmode=verify-full":              "needs sslrootcert",

		"postgres://a@one":                         "sslmode='require' channel_binding='require' c",
		"postgres://a@one?sslmode=require":         "sslmode='require' channel_binding='require' c",
		"postgres://a@one?sslmode=prefer":          "sslmode='prefer' connect_timeout",
		"postgres://a@one?channel_binding=disable": "sslmode='require' channel_binding='disable' c",
		"postgres://a@one?sslrootcert=/ca":         "sslmode='require' sslrootcert='/ca' connect_timeout",

		"postgres://a@one?channel_binding=require&options=endpoint%3Dx": "sslmode='require' channel_binding='require' c",
		"postgres://a@one?channel_binding=require&sslmode=disable":      "needs TLS",
		"postgres://a@one?channel_binding=secret":                       "must be disable",
		"postgres://a@one?ssl=true&gssencmode=disable":                  "sslmode='require'",
		"postgres://a@one?gssencmode=require":                           "does not support the option gssencmode",
		"postgres://a@one?sslrootcert=system":                           "'verify-full' sslrootcert='/etc/ssl/",
		"postgres://a@one?sslrootcert=system&sslmode=require":           "needs sslmode=verify-full",
		"postgres://a@one?pgbouncer=true":                               "direct connection",
	} {
		source, err := ParseSource(uri)
		got := source.formatConninfo("o'k")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %s, want %s", uri, got, want)
		}
	}
}

func TestEachDatabaseHasItsOwnSlot(t *testing.T) {
	seen := map[string]bool{}
	for _, database := range []string{"a_b", "a-b", "A_b", strings.Repeat("x", 63), strings.Repeat("x", 62)} {
		name := SlotName(Reverse, database)
		if seen[name] || len(name) > 63 || notInSlotName.MatchString(name) {
			t.Errorf("%s has the slot %s", database, name)
		}
		seen[name] = true
	}
}

func TestSessionsDoNotWaitForADeadHost(t *testing.T) {
	dead, alive := startObserved(t, ""), startObserved(t, "off")
	work := &task{Request: Request{Source: Source{Hosts: []string{"127.0.0.1", "127.0.0.1"}, Ports: []string{dead, alive},
		User: "u", SSLMode: "disable"}}}
	work.preferPrimary(t.Context())
	if got := strings.Join(work.Source.Ports, ","); got != alive+","+dead {
		t.Errorf("got %s, want %s first", got, alive)
	}
}
