// Package pgcollation has what the watch and the playbooks share about indexes that were built under another
// collation: the queries that find and rebuild them, and the lines of configuration that keep clients away from them.
package pgcollation

import "strings"

// Libraries holds the releases of the libraries; "" is one that is unknown or does not matter.
type Libraries struct {
	Glibc string `json:"glibc,omitempty"`
	ICU   string `json:"icu,omitempty"`
}

// Providers selects libraries.
type Providers struct {
	Glibc bool `json:"glibc,omitempty"`
	ICU   bool `json:"icu,omitempty"`
}

func isOther(a, b string) bool { return a != "" && b != "" && a != b }

// Changed returns the libraries that are known to differ.
func (l Libraries) Changed(other Libraries) Providers {
	return Providers{Glibc: isOther(l.Glibc, other.Glibc), ICU: isOther(l.ICU, other.ICU)}
}

// Compare describes how these libraries differ from those that a cluster depends on.
func (l Libraries) Compare(cluster Libraries) (differences []string) {
	if isOther(l.Glibc, cluster.Glibc) {
		differences = append(differences, "glibc "+l.Glibc+" instead of "+cluster.Glibc)
	}
	if isOther(l.ICU, cluster.ICU) {
		differences = append(differences, "ICU "+l.ICU+" instead of "+cluster.ICU)
	}
	return differences
}

// With returns the union.
func (p Providers) With(other Providers) Providers {
	return Providers{Glibc: p.Glibc || other.Glibc, ICU: p.ICU || other.ICU}
}

// Any reports whether a library is selected.
func (p Providers) Any() bool { return p.Glibc || p.ICU }

// String returns "glibc", "ICU", "glibc and ICU" or "".
func (p Providers) String() string {
	return map[Providers]string{{Glibc: true}: "glibc", {ICU: true}: "ICU", {Glibc: true, ICU: true}: "glibc and ICU"}[p]
}

// ParseProviders is the inverse of String.
func ParseProviders(text string) Providers {
	return Providers{Glibc: strings.Contains(text, "glibc"), ICU: strings.Contains(text, "ICU")}
}

// formatArray returns the values of collprovider as an SQL literal.
func (p Providers) formatArray() string {
	return "'{" + strings.NewReplacer("glibc", "c", "ICU", "i", " and ", ",").Replace(p.String()) + "}'"
}

// ParseICU returns the release of ICU in the content of a server's /proc/PID/maps, or "".
func ParseICU(maps string) string {
	_, rest, _ := strings.Cut(maps, "/libicui18n.so.")
	return rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789"))]
}
