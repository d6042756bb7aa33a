package lists

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

func isEven(n int) bool { return n%2 == 0 }

// Results are stored as JSON, where nil and an empty list differ.
func TestEmptyResultsAreNil(t *testing.T) {
	if got := Map([]int{}, strconv.Itoa); got != nil {
		t.Errorf("Map = %#v", got)
	}
	if got := FlatMap([]string{" "}, strings.Fields); got != nil {
		t.Errorf("FlatMap = %#v", got)
	}
	if got := Filter([]int{1}, isEven); got != nil {
		t.Errorf("Filter = %#v", got)
	}
}

func TestOrderIsKept(t *testing.T) {
	numbers := AppendNew(AppendNew([]int{1, 4, 3}, 4), 2)
	if got := Join(numbers, "+", strconv.Itoa); got != "1+4+3+2" {
		t.Errorf("Join = %q", got)
	}
	if got := Filter(numbers, isEven); !slices.Equal(got, []int{4, 2}) {
		t.Errorf("Filter = %v", got)
	}
	if got := Count(numbers, isEven); got != 2 {
		t.Errorf("Count = %d", got)
	}
	if got := FlatMap([]string{"b a", "c"}, strings.Fields); !slices.Equal(got, []string{"b", "a", "c"}) {
		t.Errorf("FlatMap = %q", got)
	}
}

func TestFindReturnsTheFirstMatchOrZero(t *testing.T) {
	if got, isFound := Find([]int{1, 4, 2}, isEven); got != 4 || !isFound {
		t.Errorf("Find = %d, %t", got, isFound)
	}
	if got, isFound := Find([]int{1}, isEven); got != 0 || isFound {
		t.Errorf("Find without a match = %d, %t", got, isFound)
	}
}

func TestLongListsAreCounted(t *testing.T) {
	for limit, want := range map[int][2]string{2: {"a|b|and 1 more", "a, b and 1 more"}, 3: {"a|b|c", "a, b, c"}} {
		texts := []string{"a", "b", "c"}
		if got := [2]string{strings.Join(Abridge(texts, limit), "|"), JoinFirst(texts, limit)}; got != want {
			t.Errorf("with the limit %d: %q, want %q", limit, got, want)
		}
		if texts[2] != "c" {
			t.Errorf("the list was changed to %q", texts)
		}
	}
}

func TestLines(t *testing.T) {
	for text, want := range map[string][]string{"": nil, "\n": {""}, "a\r\n\nb": {"a", "", "b"}, "a\n": {"a"}} {
		if got := Lines(text); !slices.Equal(got, want) {
			t.Errorf("%q has the lines %q", text, got)
		}
	}
}
