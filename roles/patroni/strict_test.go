package patroni_test

import (
	"fmt"
	"testing"
	"testing/synctest"
)

func TestPlansCountCommitsThatWaitForAReplica(t *testing.T) {
	for _, action := range []string{"restart", "reinit"} {
		for required, hasOutage := range map[int]bool{1: false, 2: true} {
			synctest.Test(t, func(t *testing.T) {
				m, in := newMachine(t, "db1"), threeMembers(nil)
				apply(t, in, "db2", m, false)
				busyScene{}.serve(m)
				in = threeMembers(map[string]string{"patroni": fmt.Sprintf(
					"{synchronous_mode: on, synchronous_mode_strict: true, synchronous_node_count: %d}", required)})
				in.Given = map[string]string{"force": "true", "host": "db2"}
				target, steps := in.Target(t, "db2", "patroni", m, true)
				if err := in.Action(t, "db2", "patroni", action).Do(t.Context(), target); err != nil {
					t.Fatal(err)
				}
				if plan := steps.Planned(); len(plan) != 1 || (plan[0].Gap > 0) != hasOutage {
					t.Errorf("%s with %d required replicas plans %v", action, required, plan)
				}
			})
		}
	}
}
