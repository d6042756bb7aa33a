package diagnosis

import (
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// describeHarm says what a fault means for one ability. It leaves out the cause, which is shown below the impact.
func describeHarm(e runner.Event, ability runner.Ability) string {
	f, host := e.Finding, subjectOf(e)
	isAboutClients := (f.Stops|f.Hinders)&(runner.Writes|runner.Reads) != 0
	switch {
	case ability == runner.Failover && lag().has(e):
		return host + " is too far behind to take over"
	case ability == runner.Failover && (f.Harm == "" || isAboutClients):
		return host + " cannot take over"
	case f.Harm != "":
		return f.Harm
	case f.Stops&ability != 0:
		return "clients " + describeSymptom(e, ability) + " on " + host
	case fault.IsReplicated(f.Code):
		return "some clients " + describeSymptom(e, ability)
	}
	return "some clients " + describeSymptom(e, ability) + " on " + host
}

// describeSymptom completes "clients" for a finding without a Harm.
func describeSymptom(e runner.Event, ability runner.Ability) string {
	switch {
	case deniedLogins().with(fault.LoginsRefused, fault.PoolerLookupFailed).has(e):
		return "cannot log in"
	case join(connectionLimits(), brokenCertificate(), stoppedService()).
		with(fault.OpenFileLimit, fault.PoolerClientLimit, fault.BalancerClientLimit, fault.PoolerErrors).has(e):
		return "cannot connect"
	case join(lockQueues(), poolQueues()).
		with(fault.PoolerPaused, fault.CommitsWaiting, fault.DiskStalled, fault.SessionsStuck).has(e):
		return "are kept waiting"
	case ability == runner.Writes:
		return "cannot write"
	}
	return "cannot read"
}
