package diagnosis

import (
	"testing"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

func TestErrorsWithTheirOwnCauseAreNotFolded(t *testing.T) {
	spent := NewEvent("db1", runner.Finding{Code: fault.SequenceExhaustion, Kind: runner.FaultCause})
	for kind, want := range map[runner.FaultKind]int{runner.FaultSymptom: 1, runner.FaultCause: 2} {
		failing := NewEvent("db1", runner.Finding{Code: fault.SessionErrors, Kind: kind})
		if faults := Fold(list(spent, failing), nil); len(faults) != want {
			t.Errorf("%+v, want %d", faults, want)
		}
	}
}
