package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDebianVersionRises(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2027, 1, n, 0, 0, 0, 0, time.UTC) }
	previous := "0.0.0~20261227095805.b5a4fe985839" // the package of 0.3.0
	for _, c := range []struct{ got, want string }{
		{debianVersion("0.4.0-dev", day(1), ""), "0.4.0~dev"},
		{debianVersion("0.4.0-dev", day(1), "ffffffffffffffff"), "0.4.0~dev+20270101000000.ffffffffffff"},
		{debianVersion("0.4.0-dev", day(2), "0123456789abcdef"), "0.4.0~dev+20270102000000.0123456789ab"},
		{debianVersion("0.4.0", day(3), "0123456789abcdef"), "0.4.0+20270103000000.0123456789ab"},
		{debianVersion("0.5.0-dev", day(4), "0123456789abcdef"), "0.5.0~dev+20270104000000.0123456789ab"},
	} {
		if c.got != c.want {
			t.Errorf("got %s, want %s", c.got, c.want)
		}
		if err := exec.Command("dpkg", "--compare-versions", previous, "lt", c.got).Run(); err != nil {
			t.Errorf("dpkg does not sort %s before %s: %v", previous, c.got, err)
		}
		previous = c.got
	}
}

func TestManualHasOnlyItsPages(t *testing.T) {
	paths, err := listManual(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	isSource := func(path string) bool { return strings.Contains(path, "testdata") || strings.HasSuffix(path, ".go") }
	if !slices.Contains(paths, "docs/roles/patroni.md") || slices.ContainsFunc(paths, isSource) {
		t.Errorf("the manual is %q", paths)
	}
}
