package postgres_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/postgres"
)

func TestLocaleKeysFitTheVersion(t *testing.T) {
	for _, c := range []struct{ version, keys, problem string }{
		{"15", "icu_locale: sv-SE, locale: sv_SE.UTF-8", ""},
		{"16", `icu_locale: de-u-co-phonebk, icu_rules: "&a < b"`, ""},
		{"17", "locale_provider: builtin, builtin_locale: C.UTF-8", ""},
		{"18", "builtin_locale: PG_UNICODE_FAST", ""},
		{"15", `icu_locale: sv, icu_rules: "&a < b"`, "needs PostgreSQL 16"},
		{"16", "builtin_locale: C", "needs PostgreSQL 17"},
		{"17", "builtin_locale: PG_UNICODE_FAST", "is not built into PostgreSQL 17"},
		{"17", "locale_provider: icu", "is required for the provider icu"},
		{"17", "locale_provider: libc, icu_locale: sv", "the other keys choose libc"},
		{"17", "builtin_locale: C, icu_locale: sv", "the other keys choose icu"},
		{"17", "locale_provider: glibc", "is not a provider"},
		{"17", "icu_locale: sv_SE.UTF-8", "is not a language tag"},
		{"17", "tablespace: pg_global", "is not a valid tablespace for a database"},
	} {
		cluster := oneHostCluster("databases: [{name: d, " + c.keys + "}]")
		cluster.Hosts[0].Sections["cluster"] = "postgres_version: " + c.version
		got := strings.Join(cluster.Validate(t, "db1", "postgres").Lines(), "\n")
		if (got == "") != (c.problem == "") || !strings.Contains(got, c.problem) {
			t.Errorf("%s, %s: %q", c.version, c.keys, got)
		}
	}
}

func TestAllLocalesOfTheSectionAreFound(t *testing.T) {
	role := oneHostCluster(`
parameters: {LC_Time: a, work_mem: 4MB}
databases: [{name: d, locale: b, settings: {lc_numeric: c}}, {name: gone, locale: x, state: absent}]
roles: [{name: r, settings: {lc_monetary: d}, settings_in: {d: {lc_messages: e}}}]
`).Role(t, "db1", "postgres").(*postgres.Role)
	var got string
	for _, l := range role.Locales() {
		got += l.Name
	}
	if got != "bacde" {
		t.Errorf("found %+v", role.Locales())
	}
}

func TestLocaleMustFitTheEncoding(t *testing.T) {
	for encoding, fits := range map[string]bool{"": false, "utf-8": false, "LATIN9": true} {
		l := postgres.NamedLocale{Name: "de_DE@euro", Database: &postgres.Database{Name: "d", Encoding: encoding}}
		if why := l.Misfit("ISO-8859-15"); (why == "") != fits {
			t.Errorf("encoding %q: %q", encoding, why)
		}
		if why := l.Misfit("UTF-8"); (why == "") == fits {
			t.Errorf("encoding %q with a locale for UTF-8: %q", encoding, why)
		}
	}
}
