// Package locales gives hosts the locales of the C library that a cluster's databases need, and
// checks the keys by which the inventory chooses a locale.
package locales

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/runner"
)

// The providers of locales, as PostgreSQL calls them.
const (
	Libc    = "libc"
	ICU     = "icu"
	Builtin = "builtin"
)

// Choice is what the keys locale_provider, icu_locale, icu_rules and builtin_locale say.
type Choice struct{ Provider, ICU, Rules, Builtin string }

// Implied returns the provider that is named or follows from the other keys, "" without any key.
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

// Validate reports what a major version of PostgreSQL would not take. prefix stands before each key.
func (c Choice) Validate(v *runner.View, prefix string, major int) {
	provider := c.Implied()
	if !slices.Contains([]string{"", Libc, ICU, Builtin}, provider) {
		v.Problem(prefix+"locale_provider", "%q is not a provider; write libc, icu or builtin", provider)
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
			v.Problem(prefix+k.key, "is for the provider %s, and the other keys choose %s: keep the keys of one",
				k.provider, provider)
		case major < k.since:
			v.Problem(prefix+k.key, "needs PostgreSQL %d, and cluster.postgres_version is %d", k.since, major)
		case !given:
			v.Problem(prefix+k.key, "is needed for the provider %s; write one such as %s", provider, k.example)
		}
	}
	c.validateNames(v, prefix, major)
}

var languageTag = regexp.MustCompile(`^([A-Za-z]{2,3}|root)([_-][A-Za-z0-9]{1,8})*$`)

func (c Choice) validateNames(v *runner.View, prefix string, major int) {
	if c.ICU != "" && !languageTag.MatchString(c.ICU) {
		v.Problem(prefix+"icu_locale", "%q is not a language tag; write one such as sv-SE or de-u-co-phonebk", c.ICU)
	}
	known := []string{"C", "C.UTF-8", "C.UTF8"}
	if major >= 18 {
		known = append(known, "PG_UNICODE_FAST")
	}
	if c.Builtin != "" && !slices.Contains(known, c.Builtin) {
		v.Problem(prefix+"builtin_locale",
			"%q is not built into PostgreSQL %d; write C or C.UTF-8, or from version 18 on PG_UNICODE_FAST", c.Builtin, major)
	}
}

// SameTag reports whether two names are spellings of one locale of ICU. PostgreSQL 16 and later
// store a canonical one: sv-SE-u-kf-upper-kn for sv_SE-u-kn-true-kf-upper.
func SameTag(a, b string) bool { return canonical(a) == canonical(b) }

func canonical(tag string) string {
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

// name is a locale's name in its parts: de_DE, ISO-8859-15 and @euro.
type name struct{ language, codeset, modifier string }

func parse(text string) (n name, ok bool) {
	parts := nameForm.FindStringSubmatch(text)
	if parts == nil {
		return name{language: text}, false
	}
	return name{parts[1], parts[2], parts[3]}, true
}

func (n name) String() string {
	if n.codeset == "" {
		return n.language + n.modifier
	}
	return n.language + "." + n.codeset + n.modifier
}

// normal is the spelling under which the C library keeps a locale: en_US.utf8 for en_US.UTF-8.
func normal(text string) string {
	n, _ := parse(text)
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

// Same reports whether two names are spellings of one locale.
func Same(a, b string) bool {
	plain := strings.NewReplacer("POSIX", "C")
	return normal(plain.Replace(a)) == normal(plain.Replace(b))
}

// Needed returns those of the names that a host may lack, sorted and each locale once.
func Needed(names ...string) []string {
	list := slices.DeleteFunc(slices.Clone(names), func(text string) bool {
		return text == "" || Same(text, "C") || Same(text, "C.UTF-8")
	})
	slices.SortStableFunc(list, func(a, b string) int { return strings.Compare(normal(a), normal(b)) })
	return slices.CompactFunc(list, Same)
}

// Without returns the names that are none of the others.
func Without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(text string) bool { return among(others, text) })
}

func among(names []string, text string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return Same(text, other) })
}

// IsSetting reports whether the value of a setting of PostgreSQL is a locale.
func IsSetting(setting string) bool {
	return slices.Contains([]string{"lc_messages", "lc_monetary", "lc_numeric", "lc_time"}, strings.ToLower(setting))
}
