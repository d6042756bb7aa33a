package region

import (
	"encoding/json"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

func TestChooseCandidate(t *testing.T) {
	a := rest.Told{Name: "a", Node: rest.Node{State: "running", Timeline: 2, WAL: rest.Positions{Replayed: 50}}}
	for status, want := range map[string]string{
		`{"timeline": 2, "xlog": {"received_location": 60, "replayed_location": 10}}`: "b",
		`{"timeline": 2, "xlog": {"replayed_location": 50}}`:                          "a",
		`{"timeline": 1, "xlog": {"replayed_location": 60}}`:                          "a",
		`{"timeline": 3, "xlog": {"replayed_location": 40}}`:                          "b",
		`{"xlog": {"replayed_location": 60}}`:                                         "b",
		`{"xlog": {"replayed_location": 60}, "tags": {"nofailover": true}}`:           "a",
		`{"xlog": {"replayed_location": 60}, "state": "starting"}`:                    "a",
	} {
		b := rest.Told{Name: "b", Node: rest.Node{State: "running"}}
		if err := json.Unmarshal([]byte(status), &b.Node); err != nil {
			t.Fatal(err)
		}
		if got := chooseCandidate(rest.Answers{a, b}); got != want {
			t.Errorf("%s: %q, want %q", status, got, want)
		}
	}
}
