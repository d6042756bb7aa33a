package main

import (
	"os"
	"testing"
)

func TestFaultsAreCurrent(t *testing.T) {
	want, err := renderFaults("../..")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile("../troubleshooting.md"); err != nil || string(got) != want {
		t.Errorf("docs/troubleshooting.md is out of date: run make generate (%v)", err)
	}
}
