package turn

import (
	"math"
	"slices"
	"testing"
)

// The queue is ordered by its keys as strings, and ranks can be negative.
func TestQueueKeysSortByRank(t *testing.T) {
	var places []string
	for _, rank := range []int{math.MinInt32, -100000, -11, -2, -1, 0, 1, 2, 9, 10, 12, 99999, 100000, math.MaxInt32} {
		places = append(places, string(queue{cluster: "orders", me: holder{Host: "db1"}, rank: rank}.queueKey()))
	}
	if !slices.IsSorted(places) || slices.Contains(places, "") {
		t.Errorf("%q", places)
	}
}
