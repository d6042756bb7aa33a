package postgres

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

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
func (r *Role) RefuseUncreatable(ctx context.Context, reader modules.Reader, leader Server) error {
	if !slices.ContainsFunc(r.Databases, func(d Database) bool { return d.Tablespace+d.ICULocale != "" }) {
		return nil
	}
	var has offered
	if err := leader.Query(ctx, reader, "postgres", readOffered, nil, &has); err != nil {
		return err
	}
	for _, s := range r.Tablespaces {
		has.Tablespaces = append(has.Tablespaces, s.Name)
	}
	var refusals []error
	for _, d := range present(r.Databases) {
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
		return runner.Refuse("the database %s has the icu_locale %s, and ICU has no language %s: write the code of "+
			"the language and not of the country, as in cs-CZ or ja-JP", d.Name, d.ICULocale, language)
	}
	return nil
}
