package objects

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestExtensionsAreUpdatedWhereOnlySuperusersCreate(t *testing.T) {
	const inPlace, moved, refused = `ALTER EXTENSION :"name" UPDATE`, "BEGIN;\nCREATE SCHEMA :\"clean\"", ""
	for _, c := range []struct {
		name string
		live liveExtension
		want string
	}{
		{"in a schema of postgres", liveExtension{Elevated: true}, inPlace},
		{"trusted", liveExtension{Elevated: true, Trusted: true, LiesOpen: true, Beside: "public"}, inPlace},
		{"it can move", liveExtension{Elevated: true, Relocatable: true, LiesOpen: true}, moved},
		{"it cannot move", liveExtension{Elevated: true, LiesOpen: true}, refused},
		{"it looks beside", liveExtension{Elevated: true, Relocatable: true, Requires: true, LiesOpen: true}, refused},
		{"what it requires lies in the open", liveExtension{Elevated: true, Requires: true, Beside: "public"}, refused},
		{"a user may own its functions", liveExtension{Trusted: true, Relocatable: true, LiesOpen: true}, refused},
	} {
		got, err := Extension{Name: "x"}.updateSQL("app", c.live)
		if runner.IsRefused(err) != (c.want == refused) {
			t.Errorf("%s: %v", c.name, err)
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q", c.name, got)
		}
	}
}
