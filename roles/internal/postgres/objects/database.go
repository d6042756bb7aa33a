package objects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/runner"
)

// Database mirrors postgres.Database.
type Database struct {
	Name, Owner, Tablespace, State, DropData                             string
	Encoding, Locale, LocaleProvider, ICULocale, ICURules, BuiltinLocale string
	Extensions                                                           []Extension
	Schemas                                                              []Schema
	Grants                                                               []Grant
	Settings                                                             map[string]any
}

type liveDatabase struct {
	Owner        string `json:"owner"`
	Encoding     string `json:"encoding"`
	SameEncoding bool   `json:"same_encoding"` // matches the inventory's encoding, which may be an alias
	Locale       string `json:"locale"`
	Provider     string `json:"provider"`
	// ProviderLocale is the ICU or builtin locale.
	ProviderLocale string `json:"provider_locale"`
	Rules          string `json:"rules"`
	Tablespace     string `json:"tablespace"`
	Sessions       int    `json:"sessions"`
	Limit          *int   `json:"limit"`  // connection limit; -1 is none, and -2 marks a half-dropped database
	Closed         bool   `json:"closed"` // ALLOW_CONNECTIONS false
	Barred         bool   `json:"barred"` // the owner lacks the privilege to connect
}

func (d Database) ensureStep(v *catalogCache) modules.Module {
	values := map[string]string{"name": d.Name}
	for _, o := range d.createOptions() {
		values[o.name] = o.value
	}
	return v.newStep("database "+d.Name, func(cluster *liveCluster) (*modules.Change, error) {
		live := cluster.Databases[d.Name]
		text, summary, err := d.planSQL(live)
		if err != nil || text == "" {
			return nil, err
		}
		shown := description{
			label: modules.VerbCreate.Of("database " + d.Name), summary: summary,
			after: "owner: " + cmp.Or(d.Owner, pgusers.Superuser) + "\n",
		}
		if live != nil {
			shown = describeNewOwner("database "+d.Name, summary, live.Owner, d.Owner)
		}
		return v.scriptChange(shown, text, values), nil
	})
}

func describeNewOwner(object, summary, from, to string) description {
	return description{
		label:   modules.VerbUpdate.Of(object).Because("owner " + from + " -> " + to),
		summary: summary, before: "owner: " + from + "\n", after: "owner: " + to + "\n",
	}
}

// planSQL compares the inventory's database with the live one, which is nil if it does not exist.
func (d Database) planSQL(live *liveDatabase) (text, summary string, err error) {
	if live == nil {
		return d.createSQL(), "does not exist", nil
	}
	if err := d.refuseImmutableChange(live); err != nil {
		return "", "", err
	}
	if d.Owner != "" && d.Owner != live.Owner {
		return "ALTER DATABASE :\"name\" OWNER TO :\"owner\";\n", "has a different owner", nil
	}
	return "", "", nil
}

// refuseImmutableChange refuses an existing database that differs in a property that can only be set at creation.
func (d Database) refuseImmutableChange(live *liveDatabase) error {
	for _, c := range []struct {
		what, live, wanted string
		same               bool
	}{
		{"encoding", live.Encoding, d.Encoding, live.SameEncoding},
		{"locale", live.Locale, d.Locale, locales.Same(live.Locale, d.Locale)},
		{"locale_provider", live.Provider, d.localeChoice().Implied(), live.Provider == d.localeChoice().Implied()},
		{"icu_locale", live.ProviderLocale, d.ICULocale, locales.SameTag(live.ProviderLocale, d.ICULocale)},
		{"icu_rules", cmp.Or(live.Rules, `""`), d.ICURules, live.Rules == d.ICURules},
		{"builtin_locale", live.ProviderLocale, d.BuiltinLocale, locales.Same(live.ProviderLocale, d.BuiltinLocale)},
	} {
		if c.wanted != "" && !c.same {
			return d.immutableError(c.what, c.live, c.wanted)
		}
	}
	if d.Tablespace != "" && d.Tablespace != live.Tablespace {
		return modules.Hint(
			fmt.Errorf("database %s: its tablespace is %s, but the inventory says %s", d.Name, live.Tablespace, d.Tablespace),
			"set %s in the inventory, since pgrun does not move databases; or run ALTER DATABASE ... SET TABLESPACE "+
				"while the database is not in use",
			live.Tablespace)
	}
	return nil
}

func (d Database) localeChoice() locales.Choice {
	return locales.Choice{Provider: d.LocaleProvider, ICU: d.ICULocale, Rules: d.ICURules, Builtin: d.BuiltinLocale}
}

// validateCreation reports options that CREATE DATABASE would reject.
func (d Database) validateCreation(v *runner.View, key string) {
	d.localeChoice().Validate(v, key+".", runner.Section[*cluster.Role](v).PostgresVersion)
	if d.Tablespace != "" && (!ValidName(d.Tablespace) || d.Tablespace == "pg_global") {
		v.Problem(key+".tablespace", "%q is not a valid tablespace for a database", d.Tablespace)
	}
}

// createOption is an option of CREATE DATABASE.
type createOption struct {
	name, value string
	identifier  bool // false for string options, which define the encoding or locale and need template0
}

// createOptions returns the options that are set for the database.
func (d Database) createOptions() []createOption {
	provider := d.localeChoice().Implied()
	if provider == "" && d.Locale != "" {
		provider = locales.Libc // the cluster's default may differ
	}
	return slices.DeleteFunc([]createOption{
		{"owner", d.Owner, true}, {"tablespace", d.Tablespace, true},
		{"encoding", d.Encoding, false}, {"locale", d.Locale, false}, {"locale_provider", provider, false},
		{"icu_locale", d.ICULocale, false}, {"icu_rules", d.ICURules, false}, {"builtin_locale", d.BuiltinLocale, false},
	}, func(o createOption) bool { return o.value == "" })
}

func (d Database) createSQL() string {
	text, template := `CREATE DATABASE :"name"`, ""
	for _, o := range d.createOptions() {
		quote := `"`
		if !o.identifier {
			quote, template = "'", " TEMPLATE template0"
		}
		text += " " + strings.ToUpper(o.name) + " :" + quote + o.name + quote
	}
	return text + template + ";\n"
}

func (d Database) immutableError(what, live, wanted string) error {
	return modules.Hint(fmt.Errorf("database %s: its %s is %s, but the inventory says %s", d.Name, what, live, wanted),
		"a database cannot change its %s, so set %s in the inventory; or dump the database, drop it, "+
			"and restore the dump into a new database", what, live)
}

// serverInventory lists what a running server can provide for new databases.
type serverInventory struct {
	Databases   []string `json:"databases"`
	Tablespaces []string `json:"tablespaces"`
	Languages   []string `json:"languages"` // known to ICU
}

const readServerInventory = `SELECT pg_catalog.json_build_object(
'databases', (SELECT pg_catalog.json_agg(datname) FROM pg_catalog.pg_database),
'tablespaces', (SELECT pg_catalog.json_agg(spcname) FROM pg_catalog.pg_tablespace),
'languages', (SELECT pg_catalog.json_agg(DISTINCT pg_catalog.split_part(collname, '-', 1)) FROM pg_catalog.pg_collation
  WHERE collprovider OPERATOR(pg_catalog.=) 'i'));
`

// RefuseUncreatable refuses new databases whose tablespace or ICU locale the leader does not have. PostgreSQL itself
// would not catch a misspelled ICU language: it would fall back to the root collation.
func (w *Wanted) RefuseUncreatable(ctx context.Context, reader modules.Reader, leader Server) error {
	if !slices.ContainsFunc(w.Databases, func(d Database) bool { return d.Tablespace+d.ICULocale != "" }) {
		return nil
	}
	var has serverInventory
	if err := leader.Query(ctx, reader, "postgres", readServerInventory, nil, &has); err != nil {
		return err
	}
	for _, s := range w.Tablespaces {
		has.Tablespaces = append(has.Tablespaces, s.Name)
	}
	var refusals []error
	for _, d := range withoutAbsent(w.Databases) {
		if !slices.Contains(has.Databases, d.Name) {
			refusals = append(refusals, has.refuseUncreatable(d))
		}
	}
	return errors.Join(refusals...)
}

func (has serverInventory) refuseUncreatable(d Database) error {
	if d.Tablespace != "" && !slices.Contains(has.Tablespaces, d.Tablespace) {
		return runner.Refusing("the database %s needs the tablespace %s, which neither postgres.tablespaces nor the cluster "+
			"has%s", d.Name, d.Tablespace, spelling.DidYouMean(d.Tablespace, has.Tablespaces))
	}
	language, _, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(d.ICULocale, "_", "-")), "-")
	if language != "" && language != "root" && !slices.Contains(has.Languages, language) {
		return runner.Refusing("the database %s has the icu_locale %s, but ICU has no language %s",
			d.Name, d.ICULocale, language).
			Next("use the language code, not the country code, as in cs-CZ or ja-JP")
	}
	return nil
}
