package brokenlab

import (
	"slices"
	"testing"
)

func TestParseAdvice(t *testing.T) {
	for why, want := range map[string][]Step{
		"it is down: see `journalctl` there":             nil,
		"it is down: run site.yml":                       {{"pgrun site.yml", ""}},
		"run `a; b` on db2, then run `pgrun x.yml -i y`": {{"a; b", "db2"}, {"pgrun x.yml -i y", ""}},
		"run `a` there; or run `b` there":                {{"a", "db1"}},
	} {
		if got := ParseAdvice(why, "db1"); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", why, got, want)
		}
	}
}

func TestListAdvisedHosts(t *testing.T) {
	got := listAdvisedHosts("run `pgrun site.yml`; or see `journalctl` on db1, or run `reboot` there", "db2")
	if want := []string{"db1", "db2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
