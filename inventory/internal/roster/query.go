// Package roster lists the instances of a region of EC2, and remembers them on disk: an instance that an answer
// lacks does not count as removed until EC2 says that it has ended.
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

// Query chooses the instances that pass a set of Include, and none of Exclude.
type Query struct{ Include, Exclude [][]aws.Filter }

func (q Query) digest() string { return digest(fmt.Sprintf("%q", q)) }

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text)))[:24] }

// Record is an instance that the filters choose, or would in another state.
type Record struct {
	aws.Instance
	Listed bool   // it is in the inventory
	Absent string // why EC2 no longer lists it, if it is listed from an earlier answer
	// Seen is when EC2 last showed an absent instance.
	Seen time.Time `json:",omitzero"`
}

// ask returns the instances by their IDs. EC2 is not told the states, so that stopped and terminated ones are seen.
func (q Query) ask(ctx context.Context, s *aws.Session, region string) (map[string]Record, error) {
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

// StateFilter is the filter that is applied here, and not by EC2.
const StateFilter = "instance-state-name"

// States returns all that an instance can be in.
func States() []string {
	return []string{"pending", "running", "stopping", "stopped", "shutting-down", aws.Terminated}
}

// Matches reports whether a value of StateFilter, which may have wildcards, stands for a state.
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
