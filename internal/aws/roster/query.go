// Package roster lists the EC2 instances of a region and caches them on disk. An instance that is missing from an
// answer does not count as removed until EC2 reports it as terminated.
package roster

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/aws"
)

// Query selects the instances that match at least one filter set in Include, and none in Exclude.
type Query struct{ Include, Exclude [][]aws.Filter }

func (q Query) digest() string { return shortHash(fmt.Sprintf("%q", q)) }

func shortHash(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text)))[:24] }

// Record is an instance that the filters select, or would select if it were in another state.
type Record struct {
	aws.Instance
	Listed bool   // it is in the inventory
	Absent string // why EC2 no longer lists it, if it is kept from an earlier answer
	// Seen is when EC2 last showed an absent instance.
	Seen time.Time `json:",omitzero"`
}

// fetchRecords returns the instances by ID. It does not send the state filter to EC2, so that stopped and terminated
// instances are returned too.
func (q Query) fetchRecords(ctx context.Context, s *aws.Session, region string) (map[string]Record, error) {
	records := map[string]Record{}
	for at, set := range slices.Concat(q.Include, q.Exclude) {
		filters, states := withoutStates(set)
		instances, err := s.Instances(ctx, region, filters)
		if err != nil {
			return nil, err
		}
		for _, i := range instances {
			switch r, seen := records[i.ID]; {
			case at < len(q.Include):
				records[i.ID] = Record{Instance: i, Listed: r.Listed || inState(i, states)}
			case states == nil:
				delete(records, i.ID)
			case seen && inState(i, states):
				records[i.ID] = Record{Instance: i}
			}
		}
	}
	return records, nil
}

// StateFilter is the filter that this package applies itself instead of sending it to EC2.
const StateFilter = "instance-state-name"

// States returns all instance states.
func States() []string {
	return []string{"pending", "running", "stopping", "stopped", "shutting-down", aws.Terminated}
}

// Matches reports whether a StateFilter value, which may have wildcards, matches a state.
func Matches(value, state string) bool {
	matches, _ := path.Match(value, state) // a malformed value matches nothing
	return matches
}

func withoutStates(set []aws.Filter) (others []aws.Filter, states []string) {
	for _, filter := range set {
		if filter.Name == StateFilter {
			states = filter.Values
		} else {
			others = append(others, filter)
		}
	}
	return others, states
}

func inState(i aws.Instance, states []string) bool {
	if states == nil {
		states = States()[:4]
	}
	return slices.ContainsFunc(states, func(value string) bool { return Matches(value, i.State) })
}
