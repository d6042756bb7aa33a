package platform

// StepDiagnosis is the step of the events with which a run reports its closing diagnosis.
const StepDiagnosis = "diagnosis"

// These events are logged when an EC2 instance finishes an attempt to configure itself. They carry ok, or the reason
// for the failure.
const (
	EventBoot     = "boot"
	EventConverge = "converge"
)

// EventHealth is what the timer of such an instance logs of `pgrun status --local`: one event with ok, or one for each
// fault. The alarms of examples/aws match it.
const EventHealth = "health"
