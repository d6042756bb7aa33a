// Package lists has the operations on slices that the standard library lacks. None changes the elements it is given.
package lists

import (
	"fmt"
	"slices"
	"strings"
)

// Map returns the result of convert for each element, or nil if there is none.
func Map[T, R any](list []T, convert func(T) R) (results []R) {
	for _, element := range list {
		results = append(results, convert(element))
	}
	return results
}

// FlatMap concatenates the results of expand for each element. It returns nil if they are all empty.
func FlatMap[T, R any](list []T, expand func(T) []R) []R { return slices.Concat(Map(list, expand)...) }

// Filter returns the elements that match, or nil if none does.
func Filter[T any](list []T, matches func(T) bool) (kept []T) {
	for _, element := range list {
		if matches(element) {
			kept = append(kept, element)
		}
	}
	return kept
}

// Count returns how many elements match.
func Count[T any](list []T, matches func(T) bool) int { return len(Filter(list, matches)) }

// Find returns the first element that matches, or the zero value.
func Find[T any](list []T, matches func(T) bool) (first T, isFound bool) {
	if at := slices.IndexFunc(list, matches); at >= 0 {
		return list[at], true
	}
	return first, false
}

// AppendNew appends an element unless the list has it.
func AppendNew[T comparable](list []T, element T) []T {
	if slices.Contains(list, element) {
		return list
	}
	return append(list, element)
}

// Join formats each element and puts a separator between them.
func Join[T any](list []T, separator string, format func(T) string) string {
	return strings.Join(Map(list, format), separator)
}

// Abridge replaces the texts after the first limit with one that counts them: "a", "b", "and 3 more".
func Abridge(texts []string, limit int) []string {
	if len(texts) <= limit {
		return texts
	}
	return append(texts[:limit:limit], fmt.Sprintf("and %d more", len(texts)-limit))
}

// JoinFirst names the first limit texts and counts the others: "a, b and 3 more".
func JoinFirst(texts []string, limit int) string {
	if len(texts) <= limit {
		return strings.Join(texts, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(texts[:limit], ", "), len(texts)-limit)
}

// Lines returns the lines of a text without their ends, which are LF or CR LF.
func Lines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r"))
	}
	return lines
}
