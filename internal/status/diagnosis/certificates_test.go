package diagnosis

import (
	"testing"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

func TestOneRejectedCandidateDeniesFailover(t *testing.T) {
	v := views{
		layout: observed.Layout{Members: []string{"db1", "db2", "db3"}},
		clusters: map[string]observed.Cluster{"db1": {Leader: "db1", Members: []observed.Member{
			{Name: "db1", Candidate: true}, {Name: "db2", Candidate: true}, {Name: "db3"},
		}}},
	}
	for host, want := range map[string]runner.VerdictState{"db1": "yes", "db2": "no", "db3": "yes"} {
		v.faults = []runner.Event{{Host: host, Finding: runner.Finding{Code: fault.CertificateRejected, Object: host}}}
		if got := v.unlessRejected(yes("")); got.State != want {
			t.Errorf("%s is rejected: %+v", host, got)
		}
	}
}
