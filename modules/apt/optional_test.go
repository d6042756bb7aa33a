package apt_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
)

func TestOptionalPackagesComeAlongIfAptCanGetThem(t *testing.T) {
	for name, x := range map[string]struct {
		optional      string
		isUnreachable bool
		runs          int
		selection     string
	}{
		"offered":            {"jq", false, 1, "install"},
		"unknown":            {"tzdata-legacy", false, 1, ""},
		"not in apt's cache": {"jq", true, 2, ""},
	} {
		h := hostWithSources()
		if x.isUnreachable {
			h.Answer(func(c modules.Command) (string, error) {
				if slices.Contains(c.Argv, x.optional) {
					return "", fake.Exit(100, "E: Failed to fetch")
				}
				h.Install(fake.Package{Name: "haproxy", Version: "3.0.11-1"})
				return "", nil
			}, "apt-get", "install")
		}
		m := apt.Together{{Names: []string{"haproxy"}, Optional: []string{x.optional}, Hold: true}}
		if err := moduletest.Apply(t, h, m); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if log := h.Log(); strings.Count(log, "apt-get install") != x.runs || strings.Contains(log, "apt-get update") {
			t.Errorf("%s:\n%s", name, log)
		}
		installed, err := apt.InstalledPackages(t.Context(), h)
		if err != nil || installed["haproxy"].Selection != "hold" || installed[x.optional].Selection != x.selection {
			t.Errorf("%s: %+v, %v", name, installed, err)
		}
		if change, err := m[0].Check(t.Context(), h); change != nil || err != nil {
			t.Errorf("%s: the second run: %+v, %v", name, change, err)
		}
	}
}
