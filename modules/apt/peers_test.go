package apt_test

import (
	"context"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/consult"
)

const policyOfTwo = `server:
  Installed: (none)
  Candidate: 17.12-1
  Version table:
     17.12-1 500
        500 http://mirror trixie/main amd64 Packages
     17.11-1+b1 500
        500 http://mirror trixie/main amd64 Packages
client:
  Installed: (none)
  Candidate: 17.12-1
  Version table:
     17.12-1 500
        500 http://mirror trixie/main amd64 Packages
     17.11-1+b1 500
        500 http://mirror trixie/main amd64 Packages
`

func TestMissingPackagesGetThePeersVersions(t *testing.T) {
	const old = "17.11-1+b1"
	ctx := queries.WithController(t.Context(), consult.Fake(func(context.Context, consult.Request) ([]queries.Listing,
		error) {
		return []queries.Listing{
			{Host: "source1", Foreign: true, Value: map[string]string{"server": "17.12-1", "client": "17.12-1"}},
			{Host: "lb1", Value: map[string]string{"client": "17.12-1"}},
			{Host: "db1", Value: map[string]string{"server": old, "client": old}},
		}, nil
	}))
	names := []string{"server", "client"}
	h := fake.New()
	h.Say(policyOfTwo, "apt-cache", "policy")
	for want, m := range map[string]apt.Packages{
		"server 17.11-1+b1\nclient 17.11-1+b1\n": {Names: names, Hold: true},
		"server 17.12*\nclient 17.11-1+b1\n":     {Names: names, Hold: true, Versions: map[string]string{"server": "17.12*"}},
		"server 17.12-1\nclient 17.12-1\n":       {Names: names, Hold: true, Latest: true},
		"server\nclient\n":                       {Names: names},
	} {
		if change, err := m.Check(ctx, h); err != nil || string(change.After) != want {
			t.Errorf("%+v: got %+v, %v, want %q", m, change, err, want)
		}
	}

	h.Offer(fake.Package{Name: "server", Version: old}, fake.Package{Name: "client", Version: old})
	h.Put("/etc/apt/preferences", "# the host's own\n")
	change, err := apt.Packages{Names: names, Hold: true}.Check(ctx, h)
	if err != nil {
		t.Fatal(err)
	}
	if err := change.Apply(ctx, h); err != nil {
		t.Fatal(err)
	}
	pins := h.Content("/run/pgrun/apt.pref")
	if !strings.Contains(h.Log(), "Dir::Etc::Preferences=/run/pgrun/apt.pref") ||
		!strings.Contains(pins, "Pin: version 17.11-1\n") || !strings.HasSuffix(pins, "# the host's own\n") {
		t.Errorf("dependencies are not pinned:\n%s%s", pins, h.Log())
	}
}
