package imports_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/procedure/imports"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// startFollowing returns the leader of a cluster that follows its source, and a function that reads the stored plan.
func startFollowing(t *testing.T) (*runner.Target, *fake.Host, func() *importstate.Plan) {
	h, etcd := fake.New(), etcdtest.New(etcdtest.Three("db1", "db2", "db3")...)
	h.Handle("*", "http*", func(r modules.Request) (*modules.Response, error) {
		if strings.HasSuffix(r.URL, "/cluster") {
			return &modules.Response{Status: 200, Body: []byte(`{"members": [{"name": "db1", "role": "leader"}]}`)}, nil
		}
		return etcd.ServeAs("db1", r)
	})
	target, _ := roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.1", Groups: []string{"etcd", "postgres"}},
	}}.Target(t, "db1", "patroni", h, false)
	if err := new(importstate.Plan).Enter(t.Context(), h, target.Observer, importstate.Following); err != nil {
		t.Fatal(err)
	}
	return target, h, func() *importstate.Plan {
		plan, err := importstate.Read(t.Context(), h.Send, target.View)
		if err != nil {
			t.Fatal(err)
		}
		return plan
	}
}

func TestOnlyOneOfTwoRunsChangesThePhase(t *testing.T) {
	for _, phase := range []importstate.Phase{importstate.Switching, importstate.Undoing} {
		target, h, read := startFollowing(t)
		first, second := read(), read()
		if err := first.Enter(t.Context(), h, target.Observer, importstate.Switching); err != nil {
			t.Fatal(err)
		}
		err := second.Enter(t.Context(), h, target.Observer, phase)
		if !runner.IsRefused(err) || second.Phase != importstate.Following || read().Phase != importstate.Switching {
			t.Errorf("the second run has %s, and etcd %s: %v", second.Phase, read().Phase, err)
		}
	}
}

func TestALaterPlayRefusesAnotherStateThanItsPlanSaw(t *testing.T) {
	for _, later := range []string{importstate.Begin, importstate.Copy, importstate.Switch, importstate.Undo,
		importstate.Clean} {
		target, h, read := startFollowing(t)
		actions := map[string]runner.Action{}
		for _, action := range (imports.Import{Run: &imports.Run{}}).Actions() {
			actions[action.Name] = action
		}
		if err := actions[importstate.Undoable].Do(t.Context(), target); err != nil {
			t.Fatal(err)
		}
		if err := read().Enter(t.Context(), h, target.Observer, importstate.Switched); err != nil {
			t.Fatal(err)
		}
		if err := actions[later].Do(t.Context(), target); !strings.Contains(fmt.Sprint(err), "another run has changed") {
			t.Errorf("%s: %v", later, err)
		}
	}
}

func TestAClosedPlanHasTheRevisionOfNone(t *testing.T) {
	target, h, read := startFollowing(t)
	plan := read()
	if err := plan.Close(t.Context(), h, target.View); err != nil {
		t.Fatal(err)
	}
	if plan.Revision() != read().Revision() {
		t.Errorf("the next play would refuse the revision %d", plan.Revision())
	}
}
