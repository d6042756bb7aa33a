// Package suite reads integration/groups.txt, the list of the tests on real hosts, and selects from it.
package suite

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// These groups only measure. They run only when they are named.
const (
	benchGroup = "bench"
	largeGroup = "large"
)

// Test is a top-level test function.
type Test struct {
	Name, Group string
	Dir         string // below integration/tests
	Minutes     int    // an estimate, which orders the queue and balances the shards
	Alone       bool   // no other test may run beside it
}

var entryPattern = regexp.MustCompile(`^(Test\w+):([1-9]\d{0,2})(:alone)?$`)

// Group describes the tests with one Test.Group.
type Group struct {
	Name  string
	Shows []string // lines of text
	After []string // the changes that call for it, likewise
}

// Read returns the tests of a file, the longest first.
func Read(path string) ([]Test, error) {
	tests, _, err := ReadWithGroups(path)
	return tests, err
}

// ReadWithGroups is like Read, and also returns the groups that the file describes, in its order.
func ReadWithGroups(path string) (tests []Test, groups []Group, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	for i, line := range strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n") {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) > 2 && (words[1] == "shows:" || words[1] == "after:") {
			groups = appendDescription(groups, words)
		} else if tests, err = appendTests(tests, words); err != nil {
			return nil, nil, fmt.Errorf("%s:%d: %w", path, i+1, err)
		}
	}
	slices.SortStableFunc(tests, func(a, b Test) int { return cmp.Compare(b.Minutes, a.Minutes) })
	return tests, groups, nil
}

func appendDescription(groups []Group, words []string) []Group {
	at := slices.IndexFunc(groups, func(g Group) bool { return g.Name == words[0] })
	if at < 0 {
		at, groups = len(groups), append(groups, Group{Name: words[0]})
	}
	lines := &groups[at].Shows
	if words[1] == "after:" {
		lines = &groups[at].After
	}
	*lines = append(*lines, strings.Join(words[2:], " "))
	return groups
}

func appendTests(tests []Test, words []string) ([]Test, error) {
	if len(words) == 0 {
		return tests, nil
	}
	if len(words) < 3 {
		return nil, fmt.Errorf("%q: want a group, a directory and tests", strings.Join(words, " "))
	}
	for _, entry := range words[2:] {
		found := entryPattern.FindStringSubmatch(entry)
		if found == nil {
			return nil, fmt.Errorf("%q: want a test and its minutes, such as TestCluster:7 or TestKernel:12:alone", entry)
		}
		if slices.ContainsFunc(tests, func(t Test) bool { return t.Name == found[1] }) {
			return nil, fmt.Errorf("%s is listed twice, but results are recorded by name", found[1])
		}
		minutes, _ := strconv.Atoi(found[2]) // the pattern admits only numbers
		tests = append(tests, Test{Name: found[1], Group: words[0], Dir: words[1], Minutes: minutes, Alone: found[3] != ""})
	}
	return tests, nil
}

// Select returns the named groups and tests. Without names, it returns all tests but those of make bench.
func Select(tests []Test, names []string) ([]Test, error) {
	for _, name := range names {
		if !slices.ContainsFunc(tests, func(t Test) bool { return t.Group == name || t.Name == name }) {
			return nil, fmt.Errorf("no group or test %q: the groups are %s", name, strings.Join(listGroups(tests), " "))
		}
	}
	return slices.DeleteFunc(slices.Clone(tests), func(t Test) bool {
		if len(names) == 0 {
			return t.Group == benchGroup || t.Group == largeGroup
		}
		return !slices.Contains(names, t.Group) && !slices.Contains(names, t.Name)
	}), nil
}

func listGroups(tests []Test) (groups []string) {
	for _, t := range tests {
		groups = append(groups, t.Group)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

var shardPattern = regexp.MustCompile(`^([1-9]\d{0,3})/([1-9]\d{0,3})$`)

// TakeShard returns a part of the tests, such as "1/3". The parts take about the same time. They depend on no recorded
// result, so all machines split alike.
func TakeShard(tests []Test, shard string) ([]Test, error) {
	found := shardPattern.FindStringSubmatch(shard)
	if found == nil {
		return nil, fmt.Errorf("SHARD=%s: want a part and the number of parts, such as 1/3", shard)
	}
	part, _ := strconv.Atoi(found[1]) // the pattern admits only numbers
	parts, _ := strconv.Atoi(found[2])
	if part > parts {
		return nil, fmt.Errorf("SHARD=%s: the last part is %d/%[2]d", shard, parts)
	}
	if parts > len(tests) {
		return nil, fmt.Errorf("SHARD=%s: there are more parts than tests (%d)", shard, len(tests))
	}
	var taken []Test
	minutes := make([]int, parts)
	for _, t := range tests {
		shortest := slices.Index(minutes, slices.Min(minutes))
		minutes[shortest] += t.Minutes
		if shortest == part-1 {
			taken = append(taken, t)
		}
	}
	return taken, nil
}
