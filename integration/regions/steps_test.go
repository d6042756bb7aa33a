//go:build integration

package regions

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
)

// healing ends the two parts of a cut.
type healing struct{ link, ssh func() }

// cutOffRegion parts a side from the other one and from the controller. Its clients still reach it.
func cutOffRegion(t *testing.T, r *regionlab.Regions, side string) healing {
	link := func(verb string) {
		harness.Must(t, r.Host("router").Iptables(t.Context(), verb, "FORWARD", "-j", "DROP"))
	}
	ssh := func(verb string) {
		for _, h := range r.Sides[side].Hosts {
			harness.Must(t, h.Iptables(t.Context(), verb, "INPUT", "-p", "tcp", "--dport", "22", "-j", "REJECT"))
		}
	}
	link("-I")
	ssh("-I")
	return healing{link: func() { link("-D") }, ssh: func() { ssh("-D") }}
}

// checkTwoPrimariesReported is for milan after a failover, and paris that the controller reaches and milan does not.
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

// runSteps ends at the first that fails: each needs the sides as the one before has left them.
func runSteps(t *testing.T, r *regionlab.Regions, steps ...regionStep) {
	for _, step := range steps {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, r) }) {
			return
		}
	}
}
