package objects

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
		if got := d.createSQL(); got != `CREATE DATABASE :"name"`+want+"\n" {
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
		{Database{ICULocale: "de"}, "its icu_locale is sv-SE, but the inventory says de"},
		{Database{ICULocale: "sv-SE", ICURules: "&a < b"}, `its icu_rules is ""`},
		{Database{BuiltinLocale: "C"}, "its locale_provider is icu, but the inventory says builtin"},
		{Database{Tablespace: "fast"}, "its tablespace is pg_default, but the inventory says fast"},
	} {
		if text, _, err := c.d.planSQL(live); text != "" || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %q, %v", c.d, text, err)
		}
	}
}

func TestDatabasePlan(t *testing.T) {
	live := &liveDatabase{Owner: "postgres", Encoding: "UTF8", Locale: "C.UTF-8"}
	for _, c := range []struct {
		name, summary, text string
		db                  Database
		live                *liveDatabase
		fails               bool
	}{
		{"not there", "does not exist", `CREATE DATABASE :"name";`, Database{Name: "d"}, nil, false},
		{"with all", "does not exist",
			`CREATE DATABASE :"name" OWNER :"owner" LOCALE :'locale' LOCALE_PROVIDER :'locale_provider' TEMPLATE template0;`,
			Database{Name: "d", Owner: "o", Locale: "C"}, nil, false},
		{"as wanted", "", "", Database{Name: "d", Encoding: "UTF8"}, &liveDatabase{Owner: "postgres", Encoding: "UTF8",
			SameEncoding: true}, false},
		{"owner", "has a different owner", `ALTER DATABASE :"name" OWNER TO :"owner";`, Database{Name: "d", Owner: "app"},
			live,
			false},
		{"encoding", "", "", Database{Name: "d", Encoding: "LATIN1"}, live, true},
		{"encoding by another name", "", "", Database{Name: "d", Encoding: "utf-8"},
			&liveDatabase{Owner: "postgres", Encoding: "UTF8", SameEncoding: true}, false},
	} {
		text, summary, err := c.db.planSQL(c.live)
		if strings.TrimSpace(text) != c.text || summary != c.summary || (err != nil) != c.fails {
			t.Errorf("%s: %q, %q, %v", c.name, text, summary, err)
		}
	}
}
