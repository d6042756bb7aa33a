package main

import (
	"os"
	"testing"

	"github.com/pgrun/pgrun/roles"
)

func TestPlaybookTableIsFresh(t *testing.T) {
	page, err := os.ReadFile("../playbooks.md")
	if err != nil {
		t.Fatal(err)
	}
	fresh, err := renewPlaybookTable(string(page), roles.Registry())
	if err != nil {
		t.Fatal(err)
	}
	if fresh != string(page) {
		t.Error("docs/playbooks.md is out of date: run `make generate`")
	}
}
