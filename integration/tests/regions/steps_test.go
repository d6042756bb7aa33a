//go:build integration

package regions

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
)

// reconnector has the functions that restore the link between the regions and the controller's SSH access.
type reconnector struct{ link, ssh func() }

// cutOffRegion isolates a region from the other region and from the controller. Its clients can still reach it.
func cutOffRegion(t *testing.T, r *regionlab.Regions, side string) reconnector {
	link := func(op string) {
		harness.Must(t, r.Host("router").Iptables(t.Context(), op, "FORWARD", "-j", "DROP"))
	}
	ssh := func(op string) {
		for _, h := range r.Sides[side].Hosts {
			harness.Must(t, h.Iptables(t.Context(), op, "INPUT", "-p", "tcp", "--dport", "22", "-j", "REJECT"))
		}
	}
	link("-I")
	ssh("-I")
	return reconnector{link: func() { link("-D") }, ssh: func() { ssh("-D") }}
}

// checkTwoPrimariesReported checks the reports after a failover to milan, while the controller can reach paris but
// milan cannot.
func checkTwoPrimariesReported(t *testing.T, r *regionlab.Regions) {
	t.Helper()
	const advice = "region-failover.yml -e to=milan -e consent=milan"
	t.Log(r.Run(t, "status").Want(t, harness.ExitRefused).WantOutput(t, "accept writes").WantOutput(t, advice).Stdout)
	r.Run(t, "status", "-l", "paris").Want(t, harness.ExitRefused).WantOutput(t,
		"paris cannot reach any member of milan")
	if changes := r.Site(t).Want(t, harness.ExitRefused).WantOutput(t, advice).Changes(); len(changes) > 0 {
		t.Errorf("the refused run has changed %q", changes)
	}
	r.Run(t, "restart.yml").Want(t, harness.ExitRefused).WantOutput(t, "accept writes")
}

type regionStep struct {
	name string
	do   func(*testing.T, *regionlab.Regions)
}

// runSteps stops at the first step that fails, because each step depends on the previous one.
func runSteps(t *testing.T, r *regionlab.Regions, steps ...regionStep) {
	for _, step := range steps {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, r) }) {
			return
		}
	}
}
