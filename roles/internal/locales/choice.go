// Package locales generates the libc locales that a cluster's databases need, and validates the inventory keys that
// choose a locale.
package locales

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/runner"
)

// The locale providers, by their names in PostgreSQL.
const (
	Libc    = "libc"
	ICU     = "icu"
	Builtin = "builtin"
)

// Choice holds the values of the keys locale_provider, icu_locale, icu_rules and builtin_locale.
type Choice struct{ Provider, ICU, Rules, Builtin string }

// Implied returns the locale provider: the explicit one, or else the one that c's other fields imply. It returns "" if
// no field is set.
func (c Choice) Implied() string {
	switch {
	case c.Provider != "":
		return c.Provider
	case c.ICU != "" || c.Rules != "":
		return ICU
	case c.Builtin != "":
		return Builtin
	}
	return ""
}

// Validate reports values that a major version of PostgreSQL would reject. prefix is prepended to each key.
func (c Choice) Validate(v *runner.View, prefix string, major int) {
	provider := c.Implied()
	if !slices.Contains([]string{"", Libc, ICU, Builtin}, provider) {
		v.Problem(prefix+"locale_provider", "%q is not a provider; use \"libc\", \"icu\" or \"builtin\"", provider)
		return
	}
	for _, k := range []struct {
		key, value, provider, example string
		since                         int
	}{
		{"icu_locale", c.ICU, ICU, "sv-SE", 15},
		{"icu_rules", c.Rules, ICU, "", 16},
		{"builtin_locale", c.Builtin, Builtin, "C.UTF-8", 17},
	} {
		switch given := k.value != ""; {
		case !given && (provider != k.provider || k.example == ""):
		case provider != k.provider:
			v.Problem(prefix+k.key, "is for the provider %s, but the other keys choose %s: keep the keys of only one provider",
				k.provider, provider)
		case major < k.since:
			v.Problem(prefix+k.key, "needs PostgreSQL %d, but cluster.postgres_version is %d", k.since, major)
		case !given:
			v.Problem(prefix+k.key, "is required for the provider %s; set it to a value such as %s", provider, k.example)
		}
	}
	c.validateNames(v, prefix, major)
}

var languageTag = regexp.MustCompile(`^([A-Za-z]{2,3}|root)([_-][A-Za-z0-9]{1,8})*$`)

func (c Choice) validateNames(v *runner.View, prefix string, major int) {
	if c.ICU != "" && !languageTag.MatchString(c.ICU) {
		v.Problem(prefix+"icu_locale", "%q is not a language tag; use one such as sv-SE or de-u-co-phonebk", c.ICU)
	}
	known := []string{"C", "C.UTF-8", "C.UTF8"}
	if major >= 18 {
		known = append(known, "PG_UNICODE_FAST")
	}
	if c.Builtin != "" && !slices.Contains(known, c.Builtin) {
		v.Problem(prefix+"builtin_locale",
			"%q is not built into PostgreSQL %d; use C or C.UTF-8, or from version 18 on PG_UNICODE_FAST", c.Builtin, major)
	}
}

// SameTag reports whether two names are spellings of the same ICU locale. PostgreSQL 16 and later store the canonical
// form: sv-SE-u-kf-upper-kn for sv_SE-u-kn-true-kf-upper.
func SameTag(a, b string) bool { return canonicalTag(a) == canonicalTag(b) }

func canonicalTag(tag string) string {
	tag = strings.NewReplacer("_", "-", "root", "und").Replace(strings.ToLower(tag))
	language, options, _ := strings.Cut(tag, "-u-")
	var keywords []string
	for part := range strings.SplitSeq(options, "-") {
		switch {
		case len(part) == 2 || len(keywords) == 0:
			keywords = append(keywords, part)
		case part != "true" && part != "yes":
			keywords[len(keywords)-1] += "-" + part
		}
	}
	slices.Sort(keywords)
	return language + " " + strings.Join(keywords, " ")
}

var nameForm = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9_-]*)(?:\.([A-Za-z0-9_-]+))?(@[A-Za-z0-9_-]+)?$`)

// localeName is a locale name split into its parts, such as de_DE, ISO-8859-15 and @euro.
type localeName struct{ language, codeset, modifier string }

func parseName(text string) (n localeName, ok bool) {
	parts := nameForm.FindStringSubmatch(text)
	if parts == nil {
		return localeName{language: text}, false
	}
	return localeName{parts[1], parts[2], parts[3]}, true
}

func (n localeName) String() string {
	if n.codeset == "" {
		return n.language + n.modifier
	}
	return n.language + "." + n.codeset + n.modifier
}

// normalizeName returns the spelling under which libc stores a locale: en_US.utf8 for en_US.UTF-8.
func normalizeName(text string) string {
	n, _ := parseName(text)
	n.codeset = normalCodeset(n.codeset)
	return n.String()
}

func normalCodeset(codeset string) string {
	codeset = strings.ToLower(strings.NewReplacer("-", "", "_", "").Replace(codeset))
	if codeset != "" && strings.Trim(codeset, "0123456789") == "" {
		return "iso" + codeset
	}
	return codeset
}

// Same reports whether two names are spellings of the same locale.
func Same(a, b string) bool {
	plain := strings.NewReplacer("POSIX", "C")
	return normalizeName(plain.Replace(a)) == normalizeName(plain.Replace(b))
}

// Needed returns the locale names, sorted and without duplicates. It omits C and C.UTF-8, which every host has.
func Needed(names ...string) []string {
	list := slices.DeleteFunc(slices.Clone(names), func(text string) bool {
		return text == "" || Same(text, "C") || Same(text, "C.UTF-8")
	})
	slices.SortStableFunc(list, func(a, b string) int { return strings.Compare(normalizeName(a), normalizeName(b)) })
	return slices.CompactFunc(list, Same)
}

// Without returns the names that match no locale in the second list.
func Without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(text string) bool { return containsLocale(others, text) })
}

func containsLocale(names []string, text string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return Same(text, other) })
}

// IsSetting reports whether a PostgreSQL setting takes a locale as its value.
func IsSetting(setting string) bool {
	return slices.Contains([]string{"lc_messages", "lc_monetary", "lc_numeric", "lc_time"}, strings.ToLower(setting))
}
