package diagnosis

import (
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// listStartRules places what keeps a service from starting. While the service runs, that explains no outage.
func listStartRules() table {
	obstacle := codes(fault.WouldNotStart)
	isSameUnit := func(cause, e runner.Event) bool { return isSameHost(cause, e) && isSameObject(cause, e) }
	// A unit that keeps failing is active for a moment after each start.
	isOfUnit := func(cause, e runner.Event) bool {
		return isSameService(cause, e) && cause.Finding.Object != "postgresql"
	}
	return table{
		{brokenDisk().with(fault.CertificateMissing, fault.ForeignHost), isSameHost, obstacle},
		{codes(fault.CertificateMissing), isSameHost, codes(fault.StartFailed)},
		{codes(fault.FileMissing, fault.NotInstalled, fault.PatroniConfigInvalid, fault.EtcdDataUnusable,
			fault.RepositoryOwner), isSameService, obstacle},
		{obstacle, isSameUnit, stoppedService()},
		{obstacle, isOfUnit, codes(fault.StartFailed)},
		{obstacle, isSameService, staleService().with(fault.CheckFailed, fault.StateUnknown)},
		{obstacle.of(rolePgBackRest), sharesSuspect, codes(fault.ArchivingFailed, fault.RepositoryUnreadable)},
		{codes(fault.StartFailed), isSameService, codes(fault.CheckFailed)},
	}
}
