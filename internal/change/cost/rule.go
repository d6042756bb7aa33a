// Package cost lets roles declare what a change of the inventory costs: restarts, clients that are cut off, backups
// that are deleted. Each host evaluates the rules of its roles, and the controller merges the results.
package cost

import (
	"cmp"
	"context"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/runner"
)

// Declarer is a role that has keys whose change has a cost.
type Declarer interface {
	CostRules() []Rule
}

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

// Clients returns a rule for keys whose change cuts clients off.
func Clients(keys string, when Condition, text string) Rule {
	return Rule{Keys: keys, Kind: runner.CostClients, When: when, Text: text}
}

// Durability returns a rule for keys whose change makes commits less safe.
func Durability(keys string, when Condition, text string) Rule {
	return Rule{Keys: keys, Kind: runner.CostDurability, When: when, Text: text}
}

// Restart returns a rule for keys whose change restarts a service, where its unit is active.
func Restart(keys, title, unit string) Rule {
	return Rule{Keys: keys, Kind: runner.CostRestart, Measure: func(ctx context.Context, e *Estimate) error {
		for _, change := range e.Changes {
			state, err := e.Unit(ctx, unit)
			if err != nil {
				return err
			}
			if state.ActiveState == "active" {
				e.Add(Item{Key: change.Key, Text: "restarts " + title + " on " + Hosts})
			}
		}
		return nil
	}}
}

// Condition compares a key's values, as YAML. A key that is not set has its default, or "".
type Condition func(before, after string) bool

func (c Condition) isMet(change runner.KeyChange) bool {
	if c == nil {
		return true
	}
	before := strings.Trim(cmp.Or(change.Old, change.Default), `"'`)
	after := strings.Trim(cmp.Or(change.New, change.Default), `"'`)
	return before != after && c(before, after)
}

// Becomes is met if the key gets one of the values, and had none of them.
func Becomes(values ...string) Condition {
	return func(before, after string) bool {
		return !slices.Contains(values, strings.ToLower(before)) && slices.Contains(values, strings.ToLower(after))
	}
}

// Leaves is the reverse of Becomes.
func Leaves(values ...string) Condition {
	return func(before, after string) bool { return Becomes(values...)(after, before) }
}

// IsEnabled reports whether a Boolean becomes true.
func IsEnabled(before, after string) bool { return Becomes("true", "on", "yes", "1")(before, after) }

// IsDisabled reports whether a Boolean is set to false.
func IsDisabled(before, after string) bool { return Becomes("false", "off", "no", "0")(before, after) }

// IsNoLongerEnabled reports whether a Boolean was true, and is now false or not set.
func IsNoLongerEnabled(before, after string) bool { return IsEnabled(after, before) }

// IsLowered reports whether a number or a duration falls. 0 stands for an automatic value, and is not compared.
func IsLowered(before, after string) bool {
	return parseAmount(after) > 0 && parseAmount(after) < parseAmount(before)
}

// IsRaised is the reverse of IsLowered.
func IsRaised(before, after string) bool { return IsLowered(after, before) }

func parseAmount(text string) int64 {
	if duration, err := time.ParseDuration(text); err == nil {
		return int64(duration)
	}
	number, _ := strconv.ParseInt(text, 0, 64) // 0 is not compared
	return number
}

// HasLostEntry reports whether an entry of a list is gone, or has changed.
func HasLostEntry(before, after string) bool {
	return lacksAny(before, after, reflect.DeepEqual)
}

// HasLostAddresses reports whether a list of networks no longer covers one of its former networks.
func HasLostAddresses(before, after string) bool {
	return lacksAny(before, after, func(former, kept netip.Prefix) bool {
		return kept.Bits() <= former.Bits() && kept.Contains(former.Addr())
	})
}

// HasMore is met if a word occurs more often than before, such as "absent" in a list of grants.
func HasMore(word string) Condition {
	return func(before, after string) bool { return strings.Count(after, word) > strings.Count(before, word) }
}

func lacksAny[T any](before, after string, isKept func(former, kept T) bool) bool {
	var formers, keeps []T
	if yaml.Unmarshal([]byte(before), &formers) != nil || yaml.Unmarshal([]byte(after), &keeps) != nil {
		return true
	}
	return slices.ContainsFunc(formers, func(former T) bool {
		return !slices.ContainsFunc(keeps, func(kept T) bool { return isKept(former, kept) })
	})
}
