package main

import (
	"os"
	"testing"
)

func TestLimitsAreCurrent(t *testing.T) {
	want, err := renderLimits("../..")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile("../limits.md"); err != nil || string(got) != want {
		t.Errorf("docs/limits.md is out of date: run make generate (%v)", err)
	}
}
