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

// Fresh lists of one source must not make the distribution's lists look fresh.
func TestANewSourceFetchesTheListsThatAreMissing(t *testing.T) {
	for fresh, want := range map[bool]int{true: 0, false: 1} {
		h, all := fake.New(), 0
		if fresh {
			h.Offer()
		}
		h.Answer(func(c modules.Command) (string, error) {
			if slices.Contains(c.Argv, "Dir::Etc::sourceparts=-") {
				return "", nil
			}
			all++
			return "", fake.Exit(100, "E: Failed to fetch http://broken/InRelease")
		}, "apt-get", "update")
		if err := moduletest.Apply(t, h, testRepository()); err != nil {
			t.Fatal(err)
		}
		if all != want {
			t.Errorf("fresh lists: %t; all were fetched %d times", fresh, all)
		}
	}
}

func TestUnmetDependenciesFetchTheLists(t *testing.T) {
	h, jq := fake.New(), fake.Package{Name: "jq", Version: "1.7"}
	h.Offer(jq)
	h.Answer(func(modules.Command) (string, error) {
		if !strings.Contains(h.Log(), "exec apt-get update") {
			return "", fake.Exit(100, "E: Unable to correct problems, you have held broken packages.")
		}
		h.Install(jq)
		return "", nil
	}, "apt-get", "install")
	if err := moduletest.Apply(t, h, apt.Packages{Names: []string{"jq"}}); err != nil {
		t.Error(err)
	}
}
