// Package costrule lets a role declare, in its method CostRules, what a change of its keys costs.
package costrule

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// Rule states the cost of some keys. It has either a Text, or Measure.
type Rule struct {
	// Keys are patterns, separated by spaces, in which * stands for any string.
	Keys string
	Kind runner.CostKind
	// Text is the cost of each changed key for which When is true or nil.
	Text string
	When Condition
	// Measure reads the host. It runs even if none of Keys is known to have changed, as on a host without a revision.
	Measure func(ctx context.Context, e *Estimate) error
}

// Covers reports whether a key matches one of the rule's patterns.
func (r Rule) Covers(key string) bool {
	return slices.ContainsFunc(strings.Fields(r.Keys), func(pattern string) bool { return isMatch(pattern, key) })
}

func isMatch(pattern, key string) bool {
	head, tail, hasStar := strings.Cut(pattern, "*")
	rest, hasHead := strings.CutPrefix(key, head)
	if !hasStar || !hasHead {
		return pattern == key
	}
	for i := range len(rest) + 1 {
		if isMatch(tail, rest[i:]) {
			return true
		}
	}
	return false
}

// Condition compares a key's values, as YAML. A key that is not set has its default, or "".
type Condition func(before, after string) bool

// IsMet reports whether a change meets the condition. A nil condition is always met.
func (c Condition) IsMet(change runner.KeyChange) bool {
	if c == nil {
		return true
	}
	before := strings.Trim(cmp.Or(change.Old, change.Default), `"'`)
	after := strings.Trim(cmp.Or(change.New, change.Default), `"'`)
	return before != after && c(before, after)
}
