package diagnosis

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// rule says that each of the causes can have each of the effects, where their hosts are related in a way.
type rule struct {
	causes  group
	where   func(cause, effect runner.Event) bool
	effects group
}

// table says which fault can cause which. The effect of an effect needs no rule. Of two faults that can cause each
// other, the first by layer and kind is shown.
type table []rule

func newTable() table {
	return slices.Concat(listHostRules(), listMemberRules(), listClientRules(), listArchiveRules(), listLogRules(),
		listLoginRules(), listImportRules(), listStartRules(), listMonitoringRules())
}

func listHostRules() table {
	return table{
		{procedures(), isStoppedByProcedure, join(procedures(), brokenService(), symptoms()).with(
			fault.BackendDisabled, fault.BackupTimerStopped, fault.ArchiveTimelineAhead, fault.WatchDown)},
		{codes(fault.TwoPrimaryClusters), isAnywhere, codes(fault.TwoPrimaryClusters, fault.StandbySlotLost)},
		{lostConnections(), sharesSuspect, symptoms().with(fault.VirtualIPConflict)},
		{codes(fault.PacketLoss), sharesSuspect, lag().with(fault.CheckFailed, fault.RegionUnreachable)},
		{codes(fault.PacketLoss), sharesSuspect, codes(fault.ServiceHangs).of(rolePatroni)}, // it waits for etcd
		{codes(fault.PacketLoss), isSameHost, etcdSymptoms().with(fault.PatroniUnreachable)},
		{codes(fault.SSHFailed), isOnlySuspect, symptoms()},
		{lostConnections().with(fault.SSHFailed), isAnywhere, unexplained()},

		{codes(fault.HostRemoved), sharesSuspect, symptoms()},
		{codes(fault.HostRemoved), isSameHost, stoppedService()},            // while the removal is unfinished
		{codes(fault.HostRemoved), isAnywhere, codes(fault.MetricsMissing)}, // Prometheus still has its targets
		{codes(fault.ForeignHost), sharesSuspect, symptoms()},
		{codes(fault.ForeignHost), isAnywhere, codes(fault.NotInstalled, fault.FileMissing, fault.CertificateMissing,
			fault.HelperUnusable, fault.PortInUse)}, // of its balancers and backup hosts
		{codes(fault.MembersTLSDiffers), isAnywhere, symptoms().with(fault.CertificateMissing, fault.StateUnknown)},
		{brokenCertificate(), isSameHost, codes(fault.CertificateRejected)},
		{codes(fault.CertificateRejected), isSuspect, codes(fault.NotStreaming, fault.ReplicationRejected)},
		{join(brokenMachine(), brokenCertificate()), isSuspect, symptoms()},
		{brokenCertificate(), isSuspect, codes(fault.ReplicationRejected)},
		{brokenMachine(), isSameHost, join(stoppedService(), failedStart()).with(fault.EtcdDataUnusable)},
		{brokenDisk(), isSameHost, join(brokenReplica(), lag()).with(fault.DataMissing, fault.DiskStalled,
			fault.PoolerLookupFailed, fault.WALSegmentTruncated, fault.RestoreTestFailed)},
		{join(procedures(), brokenMachine(), brokenCertificate()).with(fault.FileMissing, fault.StateUnknown),
			isSameHost, codes(fault.StateUnknown)},

		{codes(fault.FileMissing, fault.NotInstalled), isSameService, join(stoppedService(), failedStart(),
			staleService()).with(fault.EtcdDataUnusable, fault.PoolerLookupFailed, fault.BackupTimerStopped)},
		{join(brokenEtcd(), brokenServer()).with(fault.DataMissing), isSameService,
			join(stoppedService(), staleService()).with(fault.StateUnknown)},
	}
}

func listMemberRules() table {
	return table{
		{brokenEtcd(), isSuspect, etcdSymptoms()},
		{codes(fault.EtcdFull), isAnywhere, codes(fault.EtcdFull, fault.EtcdNearlyFull)},
		{codes(fault.EtcdNoQuorum, fault.EtcdOutsideQuorum), sharesSuspect, etcdSymptoms()},
		// One member of etcd may be missing without any of these.
		{codes(fault.EtcdNoQuorum, fault.EtcdFull, fault.EtcdUnreachable), sharesSuspect,
			serverSymptoms().with(fault.EtcdUnreachable)},

		{failedStart().with(fault.SecondPrimary), isSameService, join(failedStart(), brokenReplica(), lag())},
		{brokenServer(), isSuspect, serverSymptoms()},
		{join(brokenMachine(), brokenCertificate()), isSameHost, codes(fault.WatchDown)},
		{codes(fault.FileMissing, fault.NotInstalled), isSameService, codes(fault.WatchDown)},
		{codes(fault.StoppedWhilePaused, fault.PausedWithoutLeader), isAnywhere, codes(fault.PatroniPaused)},
		{codes(fault.PatroniUnreachable), sharesSuspect, replicaSymptoms().with(fault.PatroniUnreachable,
			fault.NoLeader, fault.ElectionStuck, fault.ReplicaDiverged)},
		{missingLeader(), sharesSuspect, join(replicaSymptoms(), clientSymptoms()).with(fault.NoLeader)},

		{brokenReplica().with(fault.DiskStalled), isSameMember, lag()},
		{brokenReplica().with(fault.ReplicaCatchingUp, fault.ReplicaFallingBehind, fault.MemberDown, fault.NotStreaming),
			isSuspect, replicaSymptoms()},
		{codes(fault.SlotMissing, fault.SlotLost), isAnywhere, codes(fault.SlotNotCopied)},
		{codes(fault.ReplicaLag), isSuspect, codes(fault.MemberSlotLost, fault.NoSynchronousReplica)},
		{codes(fault.StandbyNotStreaming, fault.StandbyLag), isSuspect, codes(fault.ReplicaLag)},
		{codes(fault.NoSynchronousReplica, fault.DiskStalled), sharesSuspect, codes(fault.CommitsWaiting)},
		{codes(fault.CommitsWaiting), isAboutSuspect, lag()},
	}
}

func listClientRules() table {
	stalls := codes(fault.CommitsWaiting, fault.DiskStalled, fault.SessionsStuck)
	return table{
		{stalls, isSameHost, codes(fault.LockQueue)},
		{join(stalls, lockQueues()), isSuspect, join(poolQueues(), connectionLimits())},
		{codes(fault.LockQueue, fault.CatalogLocked), isAnywhere, codes(fault.ReplayLockQueue)},
		{codes(fault.LockQueue), isSameMember, lag().with(fault.ReplayStalled)},
		{wraparound().with(fault.LockQueue, fault.CatalogLocked), isSameHost, codes(fault.LongTransaction)},
		{lockQueues().with(fault.ConnectionLimit), isSameService, codes(fault.CheckFailed, fault.StateUnknown)},
		{codes(fault.CatalogLocked), isAnywhere, codes(fault.PoolerLookupFailed, fault.MetricsMissing)},
		{connectionLimits(), isSuspect, poolQueues().with(fault.PoolerUnhealthy)},
		{deniedLogins(), isAnywhere, codes(fault.PoolerNoServer)},
		{codes(fault.DatabaseClosed), isAnywhere, codes(fault.PoolerLookupFailed)},
		{codes(fault.CollationRebuild), isAnywhere,
			codes(fault.LoginsRefused, fault.PoolerErrors, fault.PoolerNoServer, fault.PoolerLookupFailed)},
		{codes(fault.CollationRebuild), isSameHost, codes(fault.CollationMismatch)}, // the rebuild ends it

		{join(brokenPooler(), brokenBalancer()), isSuspect, clientSymptoms()},
		{codes(fault.BalancerNoPrimary, fault.BackendDisabled, fault.PoolerUnhealthy), isBrokenSuspect,
			poolQueues().with(fault.BalancerNoPrimary, fault.VirtualIPUnhealthy)},
		{codes(fault.BalancerTLSFailed), isSameHost, codes(fault.BalancerTLSFailed, fault.BalancerNoPrimary)},
		{codes(fault.BalancerClientLimit), isSameHost, codes(fault.PoolerNoServer, fault.PoolerErrors,
			fault.VirtualIPUnhealthy)},
		{poolQueues(), isSameHost, codes(fault.PoolerClientLimit)},
		{codes(fault.PoolerClientLimit), isSameHost, codes(fault.PoolerUnhealthy)},
		{codes(fault.VirtualIPConflict), sharesSuspect, codes(fault.VirtualIPUnhealthy)},
	}
}

func listArchiveRules() table {
	gaps := codes(fault.ArchiveGap, fault.WALDropped)
	return table{
		{brokenArchive(), sharesSuspect, archiveSymptoms().with(fault.RestoreTestFailed)},
		{codes(fault.ArchiveCommandChanged), isSameService, staleService()},
		{gaps.with(fault.ArchivingFailed), isNamedSuspect, join(gaps, lateBackups())},
		{lateBackups().with(fault.BackupDamaged, fault.ArchiveTimelineAhead), isNamedSuspect, lateBackups()},
		{codes(fault.ArchiveTimelineAhead), sharesSuspect, replicaSymptoms().with(fault.StartFailed, fault.MemberDamaged,
			fault.MemberRecovering, fault.ReplicaDiverged, fault.RepeatedCrashes)},
		{codes(fault.BackupTimerStopped), isNamedSuspect, codes(fault.BackupOverdue, fault.BackupMissing)},
	}
}

// listLogRules ties the errors of the last minutes to the live faults that explain them. Clients carry an outage to any
// host, and after a failover the errors are not where the fault is.
func listLogRules() table {
	outage := join(procedures(), lostConnections(), brokenServer(), missingLeader()).with(fault.RepeatedCrashes)
	failures := codes(fault.SessionErrors, fault.BackgroundErrors, fault.InsufficientResources)
	return table{
		{brokenDisk().with(fault.StartFailed, fault.MemberDamaged), isSameHost, codes(fault.RepeatedCrashes)},
		{codes(fault.RepeatedCrashes), isSuspect, serverSymptoms().with(fault.MemberRecovering)},
		{codes(fault.MemberDamaged, fault.ReplicaDiverged), isSameHost, codes(fault.DataCorrupted)},
		{codes(fault.DataCorrupted), isSameHost, codes(fault.ChecksumFailures)},
		{codes(fault.InsufficientResources), requireNoSessions(isSameService), codes(fault.CheckFailed, fault.StateUnknown)},
		{codes(fault.InsufficientResources), requireNoSessions(isAnywhere), codes(fault.PoolerErrors,
			fault.PoolerNoServer, fault.PoolerLookupFailed, fault.PoolerUnhealthy, fault.MetricsMissing)},

		{join(brokenDisk(), brokenServer(), wraparound(), connectionLimits()).with(fault.DiskNearlyFull,
			fault.SequenceExhaustion, fault.DataCorrupted, fault.RepeatedCrashes), isSameHost, failures},
		{join(outage, brokenReplica(), brokenArchive()).with(fault.ArchivingFailed), isAnywhere,
			codes(fault.BackgroundErrors)},
		{join(outage, lockQueues(), brokenPooler(), brokenBalancer(), brokenCertificate(), clientSymptoms(),
			connectionLimits(), deniedLogins()).with(fault.CommitsWaiting, fault.BackendDisabled,
			fault.PoolerClientLimit, fault.LoginsRefused), isAnywhere, codes(fault.PoolerErrors)},
		{join(procedures(), brokenPooler(), brokenCertificate(), connectionLimits(), deniedLogins()).with(
			fault.ReplicationRejected, fault.PoolerClientLimit),
			isAnywhere, codes(fault.LoginsRefused)},
		{outage, sharesSuspect, codes(fault.LoginsRefused, fault.ReadOnlySessions)},
		{procedures(), isAnywhere, codes(fault.PoolSessionState)},
		{codes(fault.LoginsRefused), isSameObject, codes(fault.LoginsRefused)},
		{procedures().with(fault.ReadOnlyDefault), isAnywhere, codes(fault.ReadOnlySessions)},
	}
}

// listImportRules leaves a slot near its limit unfolded: its cure buys the time for the others.
func listImportRules() table {
	return table{
		{codes(fault.ImportSourceUnreachable), isSameHost, codes(fault.ImportSubscriptionFailing)},
		{codes(fault.ImportSourceUnreachable, fault.ImportSlotLost, fault.ImportSubscriptionFailing), isSameHost,
			codes(fault.BackgroundErrors)},
		{codes(fault.ImportUnfinished), func(cause, _ runner.Event) bool { return cause.Finding.Broken },
			codes(fault.LoginsRefused, fault.ReadOnlySessions, fault.PoolerErrors, fault.PoolerNoServer,
				fault.EndpointsStale)},
	}
}

func listMonitoringRules() table {
	services := join(procedures(), brokenMachine(), brokenEtcd(), brokenServer(), brokenPooler(), brokenBalancer())
	exporter := brokenService().of(roleMonitor)
	return table{
		{services, isSameHost, exporter},
		// Prometheus sees effects of an outage that the hosts cannot. For other faults, see isAlertOf.
		{join(services, lostConnections(), exporter, brokenCertificate(), brokenReplica(), brokenArchive(),
			missingLeader(), etcdSymptoms()).with(fault.PatroniUnreachable, fault.MemberDown, fault.ServiceLoginDenied,
			fault.BalancerNoPrimary),
			isAnywhere, codes(fault.AlertFiring, fault.MetricsMissing)},
	}
}

// canCause reports whether one fault may directly follow from another.
func (t table) canCause(cause, e runner.Event) bool {
	if e.Finding.Code == fault.SessionErrors && e.Finding.Kind == runner.FaultCause { // the catalog has shown their cause
		return false
	}
	return isAlertOf(cause, e) || canCauseByLayers(cause, e) || slices.ContainsFunc(t, func(r rule) bool {
		return r.causes.has(cause) && r.effects.has(e) && r.where(cause, e)
	})
}

func isAlertOf(cause, e runner.Event) bool {
	name, _, _ := strings.Cut(e.Finding.Object, "{")
	return e.Finding.Code == fault.AlertFiring && slices.Contains(fault.OfAlert(name), cause.Finding.Code)
}

// requireNoSessions limits a rule to a server that lacks the resources to start any session.
func requireNoSessions(where func(cause, e runner.Event) bool) func(cause, e runner.Event) bool {
	return func(cause, e runner.Event) bool { return cause.Finding.Object == "new connections" && where(cause, e) }
}

func isAnywhere(_, _ runner.Event) bool { return true }

func isSameHost(cause, e runner.Event) bool { return cause.Host == e.Host }

func isSameService(cause, e runner.Event) bool { return cause.Host == e.Host && cause.Role == e.Role }

func isSameObject(cause, e runner.Event) bool { return cause.Finding.Object == e.Finding.Object }

// isSameMember reports whether both faults are about one host, whoever reports them.
func isSameMember(cause, e runner.Event) bool { return suspectsOf(cause)[0] == suspectsOf(e)[0] }

// isSuspect reports whether e suspects the host that the cause is about. What is Certain needs a cure of its own.
func isSuspect(cause, e runner.Event) bool {
	return !e.Finding.Certain && slices.Contains(suspectsOf(e), suspectsOf(cause)[0])
}

// sharesSuspect is isSuspect for a cause that is about several hosts.
func sharesSuspect(cause, e runner.Event) bool {
	return !e.Finding.Certain &&
		slices.ContainsFunc(suspectsOf(cause), func(host string) bool { return slices.Contains(suspectsOf(e), host) })
}

func isAboutSuspect(cause, e runner.Event) bool {
	return slices.Contains(suspectsOf(cause), suspectsOf(e)[0])
}

func isOnlySuspect(cause, e runner.Event) bool { return isSuspect(cause, e) && len(suspectsOf(e)) == 1 }

func isBrokenSuspect(cause, e runner.Event) bool {
	return cause.Finding.Broken && sharesSuspect(cause, e)
}

// isNamedSuspect leaves out a fault without Hosts, such as deleted files, which is the reporting host's own.
func isNamedSuspect(cause, e runner.Event) bool {
	return len(e.Finding.Hosts) > 0 && sharesSuspect(cause, e)
}

// isStoppedByProcedure reports whether an unfinished procedure explains a fault. It has stopped services, but a cause
// may be why it did not finish.
func isStoppedByProcedure(cause, e runner.Event) bool {
	f := e.Finding
	switch {
	case cause.Finding.Layer != runner.LayerProcedure:
		return false
	case f.Layer == runner.LayerProcedure:
		return !f.Broken && cause.Finding.Code != fault.TwoPrimaryClusters // neither hides the other
	}
	return f.Layer > runner.LayerMachine && f.Layer < runner.LayerOther && f.Kind != runner.FaultCause
}
