package secretuse_test

import (
	"go/types"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/change/secretuse"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

func TestContains(t *testing.T) {
	keys := secretuse.Keys{"postgres.roles.password", "pgbackrest.s3.key", "pki"}
	for path, want := range map[string]bool{
		"postgres.roles[12].password": true, "pki.ca_key": true, "pgbackrest.s3.key_secret": false, "postgres": false,
	} {
		if keys.Contains(path) != want {
			t.Errorf("%s: want %v", path, want)
		}
	}
}

func TestPlaybooksListTheSecretsThatTheyUse(t *testing.T) {
	a := newAnalysis(t)
	for name, steps := range a.steps {
		keys, isListed := secretuse.Of(name)
		// An import also acts on its source's hosts, and a bundle reads only one section.
		needsAll := slices.ContainsFunc(steps, func(s runner.Step) bool { return s.Action == "" }) ||
			strings.HasPrefix(name, "import") || name == "bundle.yml"
		if isListed == needsAll {
			t.Errorf("%s: is listed: %v, needs all secrets: %v", name, isListed, needsAll)
		}
		if !isListed {
			continue
		}
		used := a.findUsed(steps)
		if name == "rotate-ca.yml" { // Sign serves both CAs; TestRotationWithoutTheOldKey shows that only the next one signs
			delete(used, "pki.ca_key")
		}
		for key, path := range used {
			if !keys.Contains(key) {
				t.Errorf("%s does not list %s, which it uses: %s", name, key, path)
			}
		}
		for _, key := range keys {
			if !slices.ContainsFunc(slices.Collect(maps.Keys(used)), secretuse.Keys{key}.Contains) {
				t.Errorf("%s lists %s, which it does not use", name, key)
			}
		}
	}
}

// A secret that the graph finds nowhere is read in a way that the graph cannot follow.
func TestGraphFindsAUseOfEverySecret(t *testing.T) {
	a := newAnalysis(t)
	used := a.findUsed(a.steps["site.yml"])
	for _, key := range a.secrets {
		if used[key] == "" {
			t.Errorf("site.yml seems not to use %s", key)
		}
	}
}

type analysis struct {
	*graph
	secrets map[types.Object]string  // the key of each field that can have a secret
	steps   map[string][]runner.Step // by playbook
}

func newAnalysis(t *testing.T) analysis {
	t.Helper()
	a := analysis{loadGraph(t), map[types.Object]string{}, map[string][]runner.Step{}}
	for _, entry := range roles.Registry() {
		a.addSecrets(a.findType(entry.New()), entry.Name, nil)
	}
	for _, name := range playbooks.BuiltIns() {
		book := playbooks.Load(name, &config.Files{}, &config.Problems{})
		for _, play := range book.Expand(control.Catalog(roles.Registry())).Plays {
			for _, entry := range play.Roles {
				a.steps[name] = append(a.steps[name], runner.Step{Role: entry.Role, Action: entry.Action})
			}
		}
	}
	return a
}

func (a analysis) findType(of runner.Role) types.Type {
	role := reflect.Indirect(reflect.ValueOf(of)).Type()
	return types.NewPointer(a.packages[role.PkgPath()].Scope().Lookup(role.Name()).Type())
}

func (a analysis) addSecrets(t types.Type, key string, field types.Object) {
	if t.String() == module+"config.Secret" || strings.HasPrefix(key, "pgbackrest.options.") {
		a.secrets[field] = key
		return
	}
	switch t := t.Underlying().(type) {
	case interface{ Elem() types.Type }:
		a.addSecrets(t.Elem(), key, field)
	case *types.Struct:
		for i := range t.NumFields() {
			if tag, has := reflect.StructTag(t.Tag(i)).Lookup("yaml"); has {
				name, _, _ := strings.Cut(tag, ",")
				a.addSecrets(t.Field(i).Type(), strings.TrimSuffix(key+"."+name, "."), t.Field(i))
			}
		}
	}
}

// findUsed returns the keys of the secrets that a playbook's steps can reach, each with a chain of calls.
func (a analysis) findUsed(steps []runner.Step) map[string]string {
	used := map[string]string{}
	for _, entry := range roles.Registry() {
		readable := append(secretuse.Keys{entry.Name}, entry.Reads...)
		for method := range types.NewMethodSet(a.findType(entry.Extended(entry.New()))).Methods() {
			var actions []string
			if method.Obj().Name() == "Actions" {
				actions = a.listActions(entry, steps)
			} else if isCalled(method.Obj(), steps) {
				actions = []string{""}
			}
			for _, action := range actions {
				for o, path := range a.reach(method.Obj(), action) {
					if key := a.secrets[o]; readable.Contains(key) {
						used[key] = entry.Name + " " + action + ": " + path
					}
				}
			}
		}
	}
	return used
}

// listActions returns the actions of a role that may run: those of the steps, and those that the engine adds.
func (a analysis) listActions(entry runner.Entry, steps []runner.Step) (names []string) {
	inAnyPlaybook := slices.Concat(slices.Collect(maps.Values(a.steps))...)
	takesPart := slices.ContainsFunc(steps, func(s runner.Step) bool { return s.Role == entry.Name })
	actor, _ := entry.Extended(entry.New()).(runner.Actor)
	for _, action := range actor.Actions() {
		step := runner.Step{Role: entry.Name, Action: action.Name}
		isImplied := takesPart && !slices.Contains(inAnyPlaybook, step) && action.Name != queries.SourceSlots
		if isImplied || slices.Contains(steps, step) ||
			slices.Contains([]string{platform.ActionHold, platform.ActionRelease, platform.ActionIdle}, action.Name) {
			names = append(names, action.Name)
		}
	}
	return names
}

// isCalled reports whether the engine may call a method of a role with the secrets of a run.
func isCalled(method types.Object, steps []runner.Step) bool {
	return method.Exported() && slices.ContainsFunc(steps, func(s runner.Step) bool {
		switch method.Name() {
		case "Validate", "ValidateSecrets", "Logins", "Claims", "Publish": // on the controller, also without secrets
			return false
		case "Objects", "Seam": // only roles and procedures call them, and the graph has those calls
			return false
		case "Apply", "Installation", "CostRules":
			return s.Action == ""
		case "Sign":
			return s.Action == "" || roles.Registry().Scope(s.Role, runner.Action{Name: s.Action})&platform.MaySign != 0
		case "Evacuation":
			entry, _ := roles.Registry().Find(s.Role)
			rebooter, is := entry.Extended(entry.New()).(platform.Rebooter)
			return is && rebooter.CanReboot(s.Action)
		}
		return true
	})
}
