package pgserver

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/roles/postgres"
)

// LocaleUse lists the locales that a running server uses.
type LocaleUse struct {
	Databases []string `json:"databases"`
	// Users maps each libc locale to one database or setting that uses it.
	Users map[string]string `json:"users"`
	// Shut is set if the locale of the postgres database is missing, so that nothing else could be queried.
	Shut bool `json:"-"`
}

// Names returns the locales that a host may have to generate.
func (u LocaleUse) Names() []string { return locales.Needed(slices.Sorted(maps.Keys(u.Users))...) }

const readLocales = `WITH
setting AS (SELECT name, setting AS value FROM pg_catalog.pg_file_settings
  UNION SELECT pg_catalog.split_part(line, '=', 1), pg_catalog.split_part(line, '=', 2)
  FROM pg_catalog.pg_db_role_setting, pg_catalog.unnest(setconfig) line),
used AS (SELECT locale, pg_catalog.concat('the database ', datname) AS who
  FROM pg_catalog.pg_database, pg_catalog.unnest(ARRAY[datcollate, datctype]) locale
  UNION SELECT value, pg_catalog.concat('the setting ', name) FROM setting
  WHERE name OPERATOR(pg_catalog.~*) '^lc_(messages|monetary|numeric|time)$')
SELECT pg_catalog.json_build_object(
'databases', (SELECT pg_catalog.json_agg(datname) FROM pg_catalog.pg_database),
'users', (SELECT pg_catalog.json_object_agg(locale, who)
  FROM (SELECT locale, pg_catalog.min(who) AS who FROM used GROUP BY locale) u));
`

// localeDeadline is short, so that a hanging server does not block the run that would fix it.
const localeDeadline = 10 * time.Second

// ReadLocaleUse queries the server for the locales in use. The boolean is false if the server is not running or does
// not respond.
func ReadLocaleUse(ctx context.Context, r modules.Reader, s postgres.Server) (use LocaleUse, known bool) {
	if _, err := r.Lstat(ctx, s.Data+"/postmaster.pid"); err != nil {
		return use, false
	}
	ctx, cancel := context.WithTimeout(ctx, localeDeadline)
	defer cancel()
	err := s.Query(ctx, r, "postgres", readLocales, nil, &use)
	use.Shut = err != nil && strings.Contains(err.Error(), "setlocale()") // this word is the same in all translations
	return use, err == nil
}

// UnseenLocales returns the locales that a new session of the running server cannot load.
func UnseenLocales(ctx context.Context, r modules.Reader, s postgres.Server, names []string) []string {
	const load = "SELECT pg_catalog.set_config('lc_monetary', :'locale', true);\n"
	const statementFailed = 3 // psql's exit code
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		command := s.Script(ctx, r, "postgres", load, map[string]string{"locale": name}).Command()
		command.Deadline = localeDeadline
		_, err := r.Query(ctx, command)
		var exit *modules.ExitError
		return !errors.As(err, &exit) || exit.Code != statementFailed
	})
}
