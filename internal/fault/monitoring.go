package fault

// Monitoring.
const (
	// An alert fires on the monitor host. Follow its [runbook](alerts.md).
	AlertFiring Code = "alert-firing"

	// Prometheus gets no metrics from a service, or does not watch a cluster yet.
	MetricsMissing Code = "metrics-missing"
)
