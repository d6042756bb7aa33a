package pacemaker_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestRemovalKeepsTheQuorum(t *testing.T) {
	for _, x := range []struct {
		balancers    int
		online, want string
	}{
		{3, "lb1 lb2 lb3", "Pacemaker needs 3 balancers"},
		{4, "lb1 lb2 lb3 lb4", ""},
		{4, "lb1 lb2 lb4", "the balancers have no majority"},
	} {
		c, h := newBalancers(slices.Repeat([]string{unfenced}, x.balancers)...), newMachine()
		c.Given = map[string]string{"host": "lb1"}
		h.SetUnit(modules.Unit{Name: "pacemaker.service", ActiveState: "active"})
		setOnline(h, "true", strings.Fields(x.online)...)
		target, _ := c.Target(t, "lb1", "pacemaker", h, false)
		err := c.Action(t, "lb1", "pacemaker", "removable").Do(t.Context(), target)
		isRefused := runner.IsRefused(err) && strings.Contains(err.Error(), x.want)
		if x.want == "" && err != nil || x.want != "" && !isRefused {
			t.Errorf("%+v: %v", x, err)
		}
	}
}
