//go:build integration

package gate

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRegionSwitchover switches over between two minimal regions, each with one database host and one pooler.
func TestRegionSwitchover(t *testing.T) {
	t.Parallel()
	config := lab.Config{Name: "region-switchover", Extras: lab.Extras{Stage: "former"}}
	r := regionlab.Start(t, config, "db1 lb1", "db4 lb2")
	r.Site(t).Want(t, 0)
	conn := r.Clients.Connect(t)
	w := conn.WriteByPsql(t, "by_psql")
	r.Run(t, "region-switchover.yml", "-e", "to=milan", harness.NoOutage).WantOutageRefused(t)
	r.Run(t, "region-switchover.yml", "-e", "to=milan", "--check").Want(t, harness.ExitWouldChange).
		Show(t, "region-switchover-plan")
	harness.RunOnTerminal(t, "milan", r.Args("region-switchover.yml", "-e", "to=milan")...).Want(t, 0).
		WantOutput(t, "switched over from paris").
		WantOutput(t, "the catalog comparison after the promotion found no unannounced change")
	conn.WantWriteFromAll(t)
	w.Finish(t, "switchover to milan", regionlab.SwitchoverGap)
	r.Run(t, "status").Want(t, 0).WantOutput(t, "standby leader")
}
