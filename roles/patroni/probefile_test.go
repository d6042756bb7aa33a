package patroni_test

import "testing"

// A run that was killed while it wrote through the balancers leaves the probe's
// password behind.
func TestAPasswordThatAKilledRunLeftIsRemoved(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	const left = "/run/pgrun/probe-orders"
	m.Put(left, "*:*:postgres:pgrun_probe:x\n")
	apply(t, c, "db1", m, false)
	if _, err := m.Lstat(t.Context(), left); err == nil {
		t.Errorf("%s is still there", left)
	}
}
