package selfcheck_test

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

// The checks of all roles run before any change to a host, and a failed check ends the run for all hosts. The client
// write test comes last.
func TestSiteChecksBeforeItChanges(t *testing.T) {
	problems := &config.Problems{}
	book := playbooks.Load("site.yml", &config.Files{}, problems)
	if err := problems.Err(); err != nil {
		t.Fatal(err)
	}
	var actions []string
	for _, play := range book.Expand(control.Catalog(roles.Registry())).Plays {
		for _, entry := range play.Roles {
			actions = append(actions, entry.Action)
			if entry.Action == "check" && !actionOf(t, entry).Unanimous {
				t.Errorf("the check of %s ends the run only for the host on which it fails", entry.Role)
			}
		}
	}
	applied := false
	checks := 0
	for _, action := range actions {
		switch action {
		case "check":
			if checks++; applied {
				t.Error("a check comes after something has changed")
			}
		default:
			applied = true
		}
	}
	if checks < 3 || actions[len(actions)-1] != "prove" {
		t.Errorf("%d checks, of %q", checks, actions)
	}
}

// Poolers reconnect after all steps that change settings, even in a run limited to PostgreSQL.
func TestPoolersReconnectAfterSettingsChange(t *testing.T) {
	book := playbooks.Load("site.yml", &config.Files{}, &config.Problems{})
	for _, tags := range [][]string{nil, {"postgres"}, {"patroni"}, {"poolers"}} {
		var actions []string
		for _, play := range book.Expand(control.Catalog(roles.Registry())).Plays {
			for _, entry := range play.Select(tags, nil).Roles {
				actions = append(actions, entry.Action)
			}
		}
		changes := func(action string) bool { return slices.Contains([]string{"", "verify", "admit", "restart"}, action) }
		if at := slices.Index(actions, "reconnect"); at < 0 || slices.ContainsFunc(actions[at:], changes) {
			t.Errorf("tags %q: %q", tags, actions)
		}
	}
}

func actionOf(t *testing.T, entry playbooks.RoleEntry) runner.Action {
	t.Helper()
	found, _ := roles.Registry().Find(entry.Role)
	for _, action := range found.Extended(found.New()).(runner.Actor).Actions() {
		if action.Name == entry.Action {
			return action
		}
	}
	t.Fatalf("%s has no action %s", entry.Role, entry.Action)
	return runner.Action{}
}
