package patroni_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner/roletest"
)

func TestOnlyAMembersInvalidatedSlotIsRenewed(t *testing.T) {
	m, in := newMachine(t, "db1"), threeMembers(nil)
	apply(t, in, "db1", m, false)
	m.sql, m.deadSlots, m.unarchived = nil, `["barman","db2"]`, `{"deadslots":["barman","db2"]}`
	status, err := in.Action(t, "db1", "patroni", "status").Show(t.Context(), in.Observer(t, "db1", "patroni", m))
	if err != nil {
		t.Fatal(err)
	}
	if len(roletest.Faults(status)) != 1 ||
		!strings.HasPrefix(roletest.Faults(status)[0], "the slot db2 on db1 is invalidated") {
		t.Errorf("the faults are %q", roletest.Faults(status))
	}
	if steps := apply(t, in, "db1", m, true); len(m.sql) > 0 || !strings.Contains(steps, "slot db2") {
		t.Errorf("check mode ran %q:\n%s", m.sql, steps)
	}
	apply(t, in, "db1", m, false)
	if len(m.sql) != 1 || !strings.Contains(m.sql[0], `\set slot 'db2'`) {
		t.Errorf("it ran %q", m.sql)
	}
}
