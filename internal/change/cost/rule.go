// Package cost lets roles declare what a change of the inventory costs: restarts, clients that are cut off, backups
// that are deleted. Each host evaluates the rules of its roles, and the controller merges the results.
package cost

import (
	"context"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// Declarer is a role that has keys whose change has a cost.
type Declarer interface {
	CostRules() []costrule.Rule
}

// Clients returns a rule for keys whose change cuts clients off.
func Clients(keys string, when costrule.Condition, text string) costrule.Rule {
	return costrule.Rule{Keys: keys, Kind: runner.CostClients, When: when, Text: text}
}

// Durability returns a rule for keys whose change makes commits less safe.
func Durability(keys string, when costrule.Condition, text string) costrule.Rule {
	return costrule.Rule{Keys: keys, Kind: runner.CostDurability, When: when, Text: text}
}

// Restart returns a rule for keys whose change restarts a service, where its unit is active.
func Restart(keys, title, unit string) costrule.Rule {
	return costrule.Rule{Keys: keys, Kind: runner.CostRestart,
		Measure: func(ctx context.Context, e *costrule.Estimate) error {
			for _, change := range e.Changes {
				state, err := e.Unit(ctx, unit)
				if err != nil {
					return err
				}
				if state.ActiveState == "active" {
					e.Add(costrule.Item{Key: change.Key, Text: "restarts " + title + " on " + costrule.Hosts})
				}
			}
			return nil
		}}
}

// Becomes is met if the key gets one of the values, and had none of them.
func Becomes(values ...string) costrule.Condition {
	return func(before, after string) bool {
		return !slices.Contains(values, strings.ToLower(before)) && slices.Contains(values, strings.ToLower(after))
	}
}

// Leaves is the reverse of Becomes.
func Leaves(values ...string) costrule.Condition {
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
func HasMore(word string) costrule.Condition {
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
