// Package spelling finds the known name that a misspelled one may stand for.
package spelling

import (
	"fmt"
	"slices"
	"strings"
)

// Nearest returns the known name that is most similar to a mistyped name, or "" if none is similar enough.
func Nearest(name string, known []string) string {
	best, least := "", min(len([]rune(name))/3+1, 3)
	for _, candidate := range slices.Sorted(slices.Values(known)) {
		if strings.EqualFold(strings.ReplaceAll(name, "-", "_"), candidate) {
			return candidate
		}
		written, right := strings.ToLower(name), strings.ToLower(candidate)
		if d := Distance(written, right); d <= least && (best == "" || d < least) && !differsByWord(written, right, d) {
			best, least = candidate, d
		}
	}
	return best
}

// differsByWord reports whether two names differ by a whole word rather than by a typo, like wal_dir and data_dir.
// Leading and trailing words that both names share are ignored.
func differsByWord(name, candidate string, distance int) bool {
	a, b := strings.Split(name, "_"), strings.Split(candidate, "_")
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	// An added or omitted word counts as a typo: ttl_s for ttl.
	return len(a) > 0 && len(b) > 0 && distance > max(1, len(strings.Join(a, "_"))/2, len(strings.Join(b, "_"))/2)
}

// ExpandAbbreviation returns the known name for an abbreviated one, comparing word by word: stats_password gives
// statistics_password. It returns "" unless exactly one known name fits.
func ExpandAbbreviation(name string, known []string) string {
	found := ""
	words := strings.Split(name, "_")
	for _, candidate := range known {
		full := strings.Split(candidate, "_")
		if len(words) < 2 || len(full) != len(words) {
			continue
		}
		same := 0
		for i, word := range words {
			if word != "" && full[i] != "" && word[0] == full[i][0] && isSubsequence(word, full[i]) {
				same++
			}
		}
		switch {
		case same < len(words):
		case found != "":
			return ""
		default:
			found = candidate
		}
	}
	return found
}

// isSubsequence reports whether the given letters all occur in word, in the same order.
func isSubsequence(letters, word string) bool {
	for _, letter := range letters {
		at := strings.IndexRune(word, letter)
		if at < 0 {
			return false
		}
		word = word[at+1:]
	}
	return true
}

// Suggest returns ` (did you mean "ttl"?)`; "" when no known name is near.
func Suggest(name string, known []string) string {
	if near := Nearest(name, known); near != "" {
		return fmt.Sprintf(" (did you mean %q?)", near)
	}
	return ""
}

// DidYouMean is like Suggest. If no known name is similar and the list is short, it returns ` (known: a, b)` instead.
func DidYouMean(name string, known []string) string {
	if near := Suggest(name, known); near != "" {
		return near
	}
	list := strings.Join(slices.Sorted(slices.Values(known)), ", ")
	if list != "" && len(list) <= 120 {
		return " (known: " + list + ")"
	}
	return ""
}

// Distance returns the Damerau-Levenshtein distance, which counts insertions, deletions, substitutions and swaps of
// adjacent characters.
func Distance(from, to string) int {
	a, b := []rune(from), []rune(to)
	const limit = 64
	if len(a) > limit || len(b) > limit {
		return limit
	}
	var two, one, row []int
	one = make([]int, len(b)+1)
	for j := range one {
		one[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row = make([]int, len(b)+1)
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(row[j-1]+1, one[j]+1, one[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], two[j-2]+1)
			}
		}
		two, one = one, row
	}
	return one[len(b)]
}
