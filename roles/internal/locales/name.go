// Package locales gives hosts the locales of the C library that a cluster's databases need, and
// checks the keys by which the inventory chooses a locale.
package locales

import (
	"regexp"
	"slices"
	"strings"
)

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
