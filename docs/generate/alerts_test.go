package main

import (
	"os"
	"testing"
)

func TestAlertsAreFresh(t *testing.T) {
	if got, err := os.ReadFile("../alerts.md"); err != nil || string(got) != alertList() {
		t.Errorf("docs/alerts.md is out of date: run `make generate` (%v)", err)
	}
}
