package objects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/runner"
)

// Database is postgres.Database.
type Database struct {
	Name, Owner, Tablespace, State, DropData                             string
	Encoding, Locale, LocaleProvider, ICULocale, ICURules, BuiltinLocale string
	Extensions                                                           []Extension
	Grants                                                               []Grant
	Settings                                                             map[string]any
}

type liveDatabase struct {
	Owner        string `json:"owner"`
	Encoding     string `json:"encoding"`
	SameEncoding bool   `json:"same_encoding"` // as the wanted one, which has several names
	Locale       string `json:"locale"`
	Provider     string `json:"provider"`
	// ProviderLocale is that of ICU, or the builtin one.
	ProviderLocale string `json:"provider_locale"`
	Rules          string `json:"rules"`
	Tablespace     string `json:"tablespace"`
	Sessions       int    `json:"sessions"`
	Limit          *int   `json:"limit"`  // of connections; -1 is none, and -2 marks one that is half dropped
	Closed         bool   `json:"closed"` // ALLOW_CONNECTIONS false
	Barred         bool   `json:"barred"` // the owner lacks the privilege to connect
}

func (d Database) step(v *survey) modules.Module {
	values := map[string]string{"name": d.Name}
	for _, o := range d.options() {
		values[o.name] = o.value
	}
	return v.step("database "+d.Name, func(cluster *liveCluster) (*modules.Change, error) {
		live := cluster.Databases[d.Name]
		text, summary, err := d.plan(live)
		if err != nil || text == "" {
			return nil, err
		}
		before := ""
		if live != nil {
			before = "owner: " + live.Owner + "\n"
		}
		return v.exec(summary, before, "owner: "+cmp.Or(d.Owner, Superuser)+"\n", text, values), nil
	})
}

// plan compares the wanted with the live database; nil is one that is not there.
func (d Database) plan(live *liveDatabase) (text, summary string, err error) {
	if live == nil {
		return d.create(), "is not there", nil
	}
	if err := d.refuseOther(live); err != nil {
		return "", "", err
	}
	if d.Owner != "" && d.Owner != live.Owner {
		return "ALTER DATABASE :\"name\" OWNER TO :\"owner\";\n", "another owner", nil
	}
	return "", "", nil
}

// refuseOther refuses an existing database that differs in what only a new one can be given.
func (d Database) refuseOther(live *liveDatabase) error {
	for _, c := range []struct {
		what, live, wanted string
		same               bool
	}{
		{"encoding", live.Encoding, d.Encoding, live.SameEncoding},
		{"locale", live.Locale, d.Locale, locales.Same(live.Locale, d.Locale)},
		{"locale_provider", live.Provider, d.choice().Implied(), live.Provider == d.choice().Implied()},
		{"icu_locale", live.ProviderLocale, d.ICULocale, locales.SameTag(live.ProviderLocale, d.ICULocale)},
		{"icu_rules", cmp.Or(live.Rules, `""`), d.ICURules, live.Rules == d.ICURules},
		{"builtin_locale", live.ProviderLocale, d.BuiltinLocale, locales.Same(live.ProviderLocale, d.BuiltinLocale)},
	} {
		if c.wanted != "" && !c.same {
			return d.fixed(c.what, c.live, c.wanted)
		}
	}
	if d.Tablespace != "" && d.Tablespace != live.Tablespace {
		return modules.Hint(
			fmt.Errorf("database %s: its tablespace is %s and the inventory says %s", d.Name, live.Tablespace, d.Tablespace),
			"pgrun moves no database: write %s, or run ALTER DATABASE ... SET TABLESPACE while nobody uses it", live.Tablespace)
	}
	return nil
}

func (d Database) choice() locales.Choice {
	return locales.Choice{Provider: d.LocaleProvider, ICU: d.ICULocale, Rules: d.ICURules, Builtin: d.BuiltinLocale}
}

// validateCreation reports what CREATE DATABASE would not take.
func (d Database) validateCreation(v *runner.View, key string) {
	d.choice().Validate(v, key+".", runner.Section[*cluster.Role](v).PostgresVersion)
	if d.Tablespace != "" && (!ValidName(d.Tablespace) || d.Tablespace == "pg_global") {
		v.Problem(key+".tablespace", "%q cannot name the tablespace of a database", d.Tablespace)
	}
}

// createOption is one of CREATE DATABASE.
type createOption struct {
	name, value string
	identifier  bool // and no text. The others describe how text is stored, which only template0 leaves open
}

// options are those that the database is given.
func (d Database) options() []createOption {
	provider := d.choice().Implied()
	if provider == "" && d.Locale != "" {
		provider = locales.Libc // the cluster may have another
	}
	return slices.DeleteFunc([]createOption{
		{"owner", d.Owner, true}, {"tablespace", d.Tablespace, true},
		{"encoding", d.Encoding, false}, {"locale", d.Locale, false}, {"locale_provider", provider, false},
		{"icu_locale", d.ICULocale, false}, {"icu_rules", d.ICURules, false}, {"builtin_locale", d.BuiltinLocale, false},
	}, func(o createOption) bool { return o.value == "" })
}

func (d Database) create() string {
	text, template := `CREATE DATABASE :"name"`, ""
	for _, o := range d.options() {
		quote := `"`
		if !o.identifier {
			quote, template = "'", " TEMPLATE template0"
		}
		text += " " + strings.ToUpper(o.name) + " :" + quote + o.name + quote
	}
	return text + template + ";\n"
}

func (d Database) fixed(what, live, wanted string) error {
	return modules.Hint(fmt.Errorf("database %s: its %s is %s and the inventory says %s", d.Name, what, live, wanted),
		"a database keeps its %s: write %s, or dump it, drop it and restore it into a new one", what, live)
}

// offered is what a running server has for new databases.
type offered struct {
	Databases   []string `json:"databases"`
	Tablespaces []string `json:"tablespaces"`
	Languages   []string `json:"languages"` // of ICU
}

const readOffered = `SELECT pg_catalog.json_build_object(
'databases', (SELECT pg_catalog.json_agg(datname) FROM pg_catalog.pg_database),
'tablespaces', (SELECT pg_catalog.json_agg(spcname) FROM pg_catalog.pg_tablespace),
'languages', (SELECT pg_catalog.json_agg(DISTINCT pg_catalog.split_part(collname, '-', 1)) FROM pg_catalog.pg_collation
  WHERE collprovider OPERATOR(pg_catalog.=) 'i'));
`

// RefuseUncreatable refuses new databases whose tablespace or ICU locale the leader does not have. PostgreSQL
// takes any language, and sorts by ICU's root order for one that it does not know.
func (w *Wanted) RefuseUncreatable(ctx context.Context, reader modules.Reader, leader Server) error {
	if !slices.ContainsFunc(w.Databases, func(d Database) bool { return d.Tablespace+d.ICULocale != "" }) {
		return nil
	}
	var has offered
	if err := leader.Query(ctx, reader, "postgres", readOffered, nil, &has); err != nil {
		return err
	}
	for _, s := range w.Tablespaces {
		has.Tablespaces = append(has.Tablespaces, s.Name)
	}
	var refusals []error
	for _, d := range present(w.Databases) {
		if !slices.Contains(has.Databases, d.Name) {
			refusals = append(refusals, has.refuse(d))
		}
	}
	return errors.Join(refusals...)
}

func (has offered) refuse(d Database) error {
	if d.Tablespace != "" && !slices.Contains(has.Tablespaces, d.Tablespace) {
		return runner.Refuse("the database %s is to be in the tablespace %s, which neither postgres.tablespaces nor "+
			"the cluster has%s", d.Name, d.Tablespace, config.DidYouMean(d.Tablespace, has.Tablespaces))
	}
	language, _, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(d.ICULocale, "_", "-")), "-")
	if language != "" && language != "root" && !slices.Contains(has.Languages, language) {
		return runner.Refusing("the database %s has the icu_locale %s, and ICU has no language %s",
			d.Name, d.ICULocale, language).
			Next("write the code of the language and not of the country, as in cs-CZ or ja-JP")
	}
	return nil
}
