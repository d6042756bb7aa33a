// Package regexp replaces the standard regexp package for package-level patterns: it compiles each pattern on first
// use. The binary is started for every WAL segment and every keepalived check, and compiling all patterns would take
// half of its startup time.
package regexp

import (
	"os"
	"regexp"
	"strings"
	"sync"
)

// Regexp is a pattern that may not be compiled yet.
type Regexp struct{ compiled func() *regexp.Regexp }

// MustCompile returns a pattern that panics on first use if it is invalid. In a test binary it panics immediately, so
// that an invalid pattern is found even if no test uses it.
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

// QuoteMeta wraps the standard library's QuoteMeta.
func QuoteMeta(s string) string { return regexp.QuoteMeta(s) }

// String returns the expression.
func (r *Regexp) String() string { return r.compiled().String() }

// Match wraps the standard library's Match.
func (r *Regexp) Match(b []byte) bool { return r.compiled().Match(b) }

// MatchString wraps the standard library's MatchString.
func (r *Regexp) MatchString(s string) bool { return r.compiled().MatchString(s) }

// Find wraps the standard library's Find.
func (r *Regexp) Find(b []byte) []byte { return r.compiled().Find(b) }

// FindIndex wraps the standard library's FindIndex.
func (r *Regexp) FindIndex(b []byte) []int { return r.compiled().FindIndex(b) }

// FindSubmatch wraps the standard library's FindSubmatch.
func (r *Regexp) FindSubmatch(b []byte) [][]byte { return r.compiled().FindSubmatch(b) }

// FindAllSubmatch wraps the standard library's FindAllSubmatch.
func (r *Regexp) FindAllSubmatch(b []byte, n int) [][][]byte {
	return r.compiled().FindAllSubmatch(b, n)
}

// FindString wraps the standard library's FindString.
func (r *Regexp) FindString(s string) string { return r.compiled().FindString(s) }

// FindStringIndex wraps the standard library's FindStringIndex.
func (r *Regexp) FindStringIndex(s string) []int { return r.compiled().FindStringIndex(s) }

// FindStringSubmatch wraps the standard library's FindStringSubmatch.
func (r *Regexp) FindStringSubmatch(s string) []string { return r.compiled().FindStringSubmatch(s) }

// FindStringSubmatchIndex wraps the standard library's FindStringSubmatchIndex.
func (r *Regexp) FindStringSubmatchIndex(s string) []int {
	return r.compiled().FindStringSubmatchIndex(s)
}

// FindAllString wraps the standard library's FindAllString.
func (r *Regexp) FindAllString(s string, n int) []string { return r.compiled().FindAllString(s, n) }

// FindAllStringSubmatch wraps the standard library's FindAllStringSubmatch.
func (r *Regexp) FindAllStringSubmatch(s string, n int) [][]string {
	return r.compiled().FindAllStringSubmatch(s, n)
}

// ReplaceAllString wraps the standard library's ReplaceAllString.
func (r *Regexp) ReplaceAllString(s, with string) string {
	return r.compiled().ReplaceAllString(s, with)
}

// ReplaceAllStringFunc wraps the standard library's ReplaceAllStringFunc.
func (r *Regexp) ReplaceAllStringFunc(s string, with func(string) string) string {
	return r.compiled().ReplaceAllStringFunc(s, with)
}

// FindAllStringIndex wraps the standard library's FindAllStringIndex.
func (r *Regexp) FindAllStringIndex(s string, n int) [][]int {
	return r.compiled().FindAllStringIndex(s, n)
}

// FindAllStringSubmatchIndex wraps the standard library's FindAllStringSubmatchIndex.
func (r *Regexp) FindAllStringSubmatchIndex(s string, n int) [][]int {
	return r.compiled().FindAllStringSubmatchIndex(s, n)
}

// ReplaceAllLiteralString wraps the standard library's ReplaceAllLiteralString.
func (r *Regexp) ReplaceAllLiteralString(s, with string) string {
	return r.compiled().ReplaceAllLiteralString(s, with)
}
