package apt_test

import (
	"context"
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
)

func TestCheckModeSeesTheCandidatesOfANewBundle(t *testing.T) {
	h := fake.New()
	h.Install(fake.Package{Name: "older", Version: "1"}, fake.Package{Name: "newer", Version: "5"})
	h.Answer(func(c modules.Command) (string, error) {
		if c.Argv[2] > c.Argv[4] {
			return "", nil
		}
		return "", fake.Exit(1, "")
	}, "dpkg", "--compare-versions")
	ctx := bundle.With(t.Context(), &bundle.Client{Unwritten: bundle.Index{
		{Name: "older", Version: "3"}, {Name: "older", Version: "2"}, {Name: "newer", Version: "4"},
		{Name: "missing", Version: "1"}, {Name: "other", Version: "1"},
	}})
	got, err := apt.Offers(ctx, h, "older", "newer", "missing", "unknown")
	if err != nil {
		t.Fatal(err)
	}
	if !maps.Equal(got, map[string]apt.Offer{
		"older": {Installed: "1", Candidate: "3"}, "newer": {Installed: "5", Candidate: "5"}, "missing": {Candidate: "1"},
	}) {
		t.Errorf("got %v", got)
	}
}

func TestTheIndexOfABundleReplacesAptsLists(t *testing.T) {
	h, index := fake.New(), "Package: first\n"
	client := &bundle.Client{Ask: func(context.Context, string, []byte) ([]byte, error) {
		return json.Marshal(bundle.Listing{Index: index})
	}}
	ctx := bundle.With(t.Context(), client)
	for _, index = range []string{index, "Package: second\n"} {
		client.Digest = bundle.Digest(index)
		change, err := apt.Lists{}.Check(ctx, h)
		if change == nil {
			t.Fatalf("no change for %q: %v", index, err)
		}
		if err := change.Apply(ctx, h); err != nil {
			t.Fatal(err)
		}
		if again, _ := (apt.Lists{}).Check(ctx, h); again != nil || h.Content(bundle.HostIndex) != index {
			t.Errorf("the host has %q, and would change again: %v", h.Content(bundle.HostIndex), again)
		}
	}
	if strings.Contains(strings.ReplaceAll(h.Log(), "Binary::apt-get", ""), "apt-get") { // other than in apt.conf
		t.Errorf("apt was run:\n%s", h.Log())
	}
}
