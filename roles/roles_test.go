package roles_test

import (
	"reflect"
	"testing"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
)

func TestRegistry(t *testing.T) {
	registry := roles.Registry()
	seen := map[string]bool{}
	keepers := 0
	for _, entry := range registry {
		if seen[entry.Name] {
			t.Errorf("%s is listed twice", entry.Name)
		}
		seen[entry.Name] = true
		for _, name := range entry.Reads {
			if _, ok := registry.Find(name); !ok || name == entry.Name {
				t.Errorf("%s reads %q, which is no other role", entry.Name, name)
			}
		}
		one, other := entry.New(), entry.New()
		if kind := reflect.TypeOf(one).Kind(); kind != reflect.Pointer {
			t.Errorf("%s: the section is a %s, which cannot be decoded into", entry.Name, kind)
		} else if one == other {
			t.Errorf("%s: all hosts share one section", entry.Name)
		}
		if _, ok := one.(platform.TurnKeeper); ok {
			keepers++
		}
	}
	if keepers != 1 {
		t.Errorf("%d roles keep the turn, want 1", keepers)
	}
}

// Playbooks refer to actions by name.
func TestActionsHaveNamesOfTheirOwn(t *testing.T) {
	for _, entry := range roles.Registry() {
		actor, ok := entry.Extended(entry.New()).(runner.Actor)
		if !ok {
			continue
		}
		seen := map[string]bool{}
		for _, action := range actor.Actions() {
			isGateToo := action.IsQuery && action.Show != nil // a playbook may run it
			if action.Name == "" || seen[action.Name] || (action.Do == nil) == (action.Show == nil) && !isGateToo {
				t.Errorf("%s has a bad action %q", entry.Name, action.Name)
			}
			seen[action.Name] = true
		}
	}
}

// Without the mark, site.yml would leave such a role out wherever the inventory has no section for it.
func TestRolesWithoutAGroupAreBaseRoles(t *testing.T) {
	for _, entry := range roles.Registry() {
		if _, base := entry.New().(runner.Base); base != (entry.Group == "") {
			t.Errorf("%s has the group %q, and is a runner.Base: %t", entry.Name, entry.Group, base)
		}
	}
}
