package postgres

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
)

// NamedLocale is a libc locale that the postgres section refers to.
type NamedLocale struct {
	Name string
	// Place describes where it is used, for messages.
	Place string
	// Database is the database that is created with this locale, or nil if the locale is the value of a setting.
	Database *Database
}

// Locales returns the locales of the databases, plus those in lc_* settings at the server, database or role level.
func (r *Role) Locales() []NamedLocale {
	var list []NamedLocale
	for _, db := range r.Databases {
		if db.Locale != "" && db.State != objects.Absent {
			list = append(list, NamedLocale{db.Locale, "the locale of the database " + db.Name, &db})
		}
	}
	add := func(settings map[string]any, of string) {
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			if value, is := settings[name].(string); is && locales.IsSetting(name) {
				list = append(list, NamedLocale{Name: value, Place: name + " of " + of})
			}
		}
	}
	add(r.Parameters, "postgres.parameters")
	r.wantedObjects().EachScope(add)
	return list
}

// Misfit returns why the database cannot be created with its locale, whose character set is charmap. It returns "" if
// pgrun knows of no reason.
func (l NamedLocale) Misfit(charmap string) string {
	if l.Database == nil {
		return ""
	}
	encoding := strings.ToUpper(strings.NewReplacer("-", "", "_", "").Replace(l.Database.Encoding))
	inUTF8 := slices.Contains([]string{"", "UTF8", "UNICODE"}, encoding)
	if inUTF8 == (charmap == "UTF-8") || encoding == "SQLASCII" {
		return ""
	}
	if !inUTF8 {
		return fmt.Sprintf("%s is for UTF-8, but the encoding is %s: leave the encoding out, or choose a matching locale",
			l.Name, l.Database.Encoding)
	}
	advice := "use a locale for UTF-8, such as de_DE.UTF-8"
	if l.Database.Name != "" {
		advice += ", or give the database that encoding"
	}
	return fmt.Sprintf("%s is for the character set %s, but the encoding would be UTF8: %s", l.Name, charmap, advice)
}
