// Package wildcard matches names against shell patterns.
package wildcard

import "strings"

// Match reports whether a name matches a pattern with *, ?, [abc], [a-c] and [!abc]. It backtracks only to the last *,
// so no pattern takes exponential time.
func Match(pattern, name string) bool {
	// star is the index in pattern after the last *; from is the index in name where matching resumed after it
	star, from := -1, 0
	p, n := 0, 0
	for n < len(name) {
		size, same := globOne(pattern[p:], name[n])
		switch {
		case strings.HasPrefix(pattern[p:], "*"):
			p++
			star, from = p, n
		case same:
			p += size
			n++
		case star >= 0:
			from++
			p, n = star, from
		default:
			return false
		}
	}
	return strings.Trim(pattern[p:], "*") == ""
}

// globOne reports whether a character matches the first element of a pattern, and returns the element's length.
func globOne(pattern string, c byte) (size int, same bool) {
	switch {
	case pattern == "":
		return 0, false
	case pattern[0] == '?':
		return 1, true
	case pattern[0] != '[':
		return 1, pattern[0] == c
	}
	class, not := strings.CutPrefix(pattern[1:], "!")
	if class == "" {
		return 1, c == '['
	}
	end := strings.IndexByte(class[1:], ']') + 1 // a leading ] is part of the class
	if end == 0 {
		return 1, c == '['
	}
	size = len(pattern) - len(class) + end + 1
	return size, inClass(class[:end], c) != not
}

// inClass reports whether a character is in a character class, such as [abc] or [a-cx-z].
func inClass(class string, c byte) bool {
	for class != "" {
		first, last, rest := class[0], class[0], class[1:]
		if len(class) > 2 && class[1] == '-' {
			last, rest = class[2], class[3:]
		}
		if first <= c && c <= last {
			return true
		}
		class = rest
	}
	return false
}
