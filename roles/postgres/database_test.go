package postgres

import (
	"fmt"
	"strings"
	"testing"
)

func TestDatabaseIsCreatedWithItsProviderAndTablespace(t *testing.T) {
	for want, d := range map[string]Database{
		` TABLESPACE :"tablespace";`: {Tablespace: "fast"},
		` LOCALE_PROVIDER :'locale_provider' ICU_LOCALE :'icu_locale' ICU_RULES :'icu_rules' TEMPLATE template0;`: {
			ICULocale: "sv", ICURules: "&a < b",
		},
		` LOCALE_PROVIDER :'locale_provider' BUILTIN_LOCALE :'builtin_locale' TEMPLATE template0;`: {BuiltinLocale: "C"},
	} {
		if got := d.create(); got != `CREATE DATABASE :"name"`+want+"\n" {
			t.Errorf("%+v: %s", d, got)
		}
	}
}

func TestExistingDatabaseKeepsItsLocaleAndTablespace(t *testing.T) {
	live := &liveDatabase{Locale: "sv_SE.utf8", Provider: "icu", ProviderLocale: "sv-SE", Tablespace: "pg_default"}
	for _, c := range []struct {
		d    Database
		want string
	}{
		{Database{Locale: "sv_SE.UTF-8"}, "<nil>"},
		{Database{ICULocale: "sv_SE", Tablespace: "pg_default"}, "<nil>"},
		{Database{ICULocale: "de"}, "its icu_locale is sv-SE and the inventory says de"},
		{Database{ICULocale: "sv-SE", ICURules: "&a < b"}, `its icu_rules is ""`},
		{Database{BuiltinLocale: "C"}, "its locale_provider is icu and the inventory says builtin"},
		{Database{Tablespace: "fast"}, "its tablespace is pg_default and the inventory says fast"},
	} {
		if text, _, err := c.d.plan(live); text != "" || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %q, %v", c.d, text, err)
		}
	}
}
