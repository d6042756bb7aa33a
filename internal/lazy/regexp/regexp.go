// Package regexp stands in for the standard library's where patterns are variables of a package: it compiles each at
// its first use. The binary starts for every WAL segment and every check of keepalived, and compiling all its patterns
// would take half of that start.
package regexp

import (
	"os"
	"regexp"
	"strings"
	"sync"
)

// Regexp is a pattern that may not be compiled yet.
type Regexp struct{ compiled func() *regexp.Regexp }

// MustCompile returns a pattern that panics at its first use if it is wrong. In a test binary it panics at once, so
// that a wrong pattern is found even if no test uses it.
func MustCompile(expression string) *Regexp {
	r := &Regexp{sync.OnceValue(func() *regexp.Regexp {
		compiled, err := regexp.Compile(expression)
		if err != nil {
			panic(err)
		}
		return compiled
	})}
	if len(os.Args) > 0 && strings.HasSuffix(os.Args[0], ".test") {
		r.compiled()
	}
	return r
}

// QuoteMeta is the standard library's.
func QuoteMeta(s string) string { return regexp.QuoteMeta(s) }

// String returns the expression.
func (r *Regexp) String() string { return r.compiled().String() }

// Match is the standard library's.
func (r *Regexp) Match(b []byte) bool { return r.compiled().Match(b) }

// MatchString is the standard library's.
func (r *Regexp) MatchString(s string) bool { return r.compiled().MatchString(s) }

// Find is the standard library's.
func (r *Regexp) Find(b []byte) []byte { return r.compiled().Find(b) }

// FindIndex is the standard library's.
func (r *Regexp) FindIndex(b []byte) []int { return r.compiled().FindIndex(b) }

// FindSubmatch is the standard library's.
func (r *Regexp) FindSubmatch(b []byte) [][]byte { return r.compiled().FindSubmatch(b) }

// FindAllSubmatch is the standard library's.
func (r *Regexp) FindAllSubmatch(b []byte, n int) [][][]byte {
	return r.compiled().FindAllSubmatch(b, n)
}

// FindString is the standard library's.
func (r *Regexp) FindString(s string) string { return r.compiled().FindString(s) }

// FindStringIndex is the standard library's.
func (r *Regexp) FindStringIndex(s string) []int { return r.compiled().FindStringIndex(s) }

// FindStringSubmatch is the standard library's.
func (r *Regexp) FindStringSubmatch(s string) []string { return r.compiled().FindStringSubmatch(s) }

// FindStringSubmatchIndex is the standard library's.
func (r *Regexp) FindStringSubmatchIndex(s string) []int {
	return r.compiled().FindStringSubmatchIndex(s)
}

// FindAllString is the standard library's.
func (r *Regexp) FindAllString(s string, n int) []string { return r.compiled().FindAllString(s, n) }

// FindAllStringSubmatch is the standard library's.
func (r *Regexp) FindAllStringSubmatch(s string, n int) [][]string {
	return r.compiled().FindAllStringSubmatch(s, n)
}

// ReplaceAllString is the standard library's.
func (r *Regexp) ReplaceAllString(s, with string) string {
	return r.compiled().ReplaceAllString(s, with)
}

// ReplaceAllStringFunc is the standard library's.
func (r *Regexp) ReplaceAllStringFunc(s string, with func(string) string) string {
	return r.compiled().ReplaceAllStringFunc(s, with)
}

// FindAllStringIndex is the standard library's.
func (r *Regexp) FindAllStringIndex(s string, n int) [][]int {
	return r.compiled().FindAllStringIndex(s, n)
}

// FindAllStringSubmatchIndex is the standard library's.
func (r *Regexp) FindAllStringSubmatchIndex(s string, n int) [][]int {
	return r.compiled().FindAllStringSubmatchIndex(s, n)
}

// ReplaceAllLiteralString is the standard library's.
func (r *Regexp) ReplaceAllLiteralString(s, with string) string {
	return r.compiled().ReplaceAllLiteralString(s, with)
}
