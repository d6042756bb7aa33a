package main

import (
	"os"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/integration/lab"
)

// pgrun would connect to the example's address of a host that the lab does not have.
func TestALabHasAllHostsOfItsExample(t *testing.T) {
	text, err := os.ReadFile("../../../playbooks/examples/production.yml")
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"}
	if got := withHostsOf(lab.Default().Hosts, string(text)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
