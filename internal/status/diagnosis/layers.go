package diagnosis

import (
	"cmp"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// canCauseByLayers stands in for the table where a code says nothing: for a library's role, and for a check that has
// failed with an error.
func canCauseByLayers(cause, e runner.Event) bool {
	c, f := cause.Finding, e.Finding
	switch {
	case c.Code != fault.Other && f.Code != fault.Other && f.Code != fault.CheckFailed:
		return false
	case c.Layer >= runner.LayerOther, cmp.Or(cmp.Compare(c.Layer, f.Layer), cmp.Compare(c.Kind, f.Kind)) > 0:
		return false
	case isOnlySSH(cause):
		return isOnlySuspect(cause, e)
	case c.Layer == runner.LayerProcedure:
		return isStoppedByProcedure(cause, e)
	case f.Kind == runner.FaultSymptom && canCauseSymptom(cause, e):
		return true
	}
	return isSameHost(cause, e) && c.Kind <= runner.FaultDown && canCauseOnHost(cause, e)
}

// canCauseOnHost is for a cause or a stopped service, and another fault of its host.
func canCauseOnHost(cause, e runner.Event) bool {
	c, f := cause.Finding, e.Finding
	switch {
	case cause.Role != e.Role:
		isOfMachine := c.Layer == runner.LayerMachine && c.Kind == runner.FaultCause
		return isOfMachine && f.Layer > c.Layer && f.Layer != runner.LayerOther
	case c.Layer == f.Layer:
		return f.Kind != runner.FaultCause
	}
	return c.Layer <= runner.LayerDatabase // it also keeps the role from querying its service
}

func canCauseSymptom(cause, e runner.Event) bool {
	c, f := cause.Finding, e.Finding
	switch {
	case f.Layer == runner.LayerMonitoring:
		return true
	case !sharesSuspect(cause, e):
		return false
	case f.Layer == runner.LayerOther: // the role has not said what it depends on
		return len(f.Hosts) > 0 && c.Layer <= runner.LayerDatabase && c.Layer != runner.LayerEtcd
	case c.Layer == f.Layer: // without suspects, a symptom is the host's own
		return c.Kind != runner.FaultSymptom || len(f.Hosts) > 0 && (c.Broken || cause.Role == e.Role)
	case c.Layer <= runner.LayerDatabase:
		return c.Layer <= runner.LayerNetwork || c.Broken
	}
	return f.Layer == runner.LayerClients && c.Stops&runner.Writes != 0
}
