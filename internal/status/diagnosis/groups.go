package diagnosis

import (
	"slices"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// group is a set of codes in the table of causes.
type group []entry

// entry is a code, as one role reports it, or with "" as any does.
type entry struct {
	code fault.Code
	role string
}

func codes(list ...fault.Code) group { return group{}.with(list...) }

func join(groups ...group) group { return slices.Concat(groups...) }

func (g group) with(more ...fault.Code) group {
	g = slices.Clone(g)
	for _, code := range more {
		g = append(g, entry{code: code})
	}
	return g
}

// of limits the codes to some roles.
func (g group) of(roles ...string) (limited group) {
	for _, role := range roles {
		for _, e := range g {
			limited = append(limited, entry{e.code, role})
		}
	}
	return limited
}

func (g group) has(e runner.Event) bool {
	return slices.Contains(g, entry{code: e.Finding.Code}) || slices.Contains(g, entry{e.Finding.Code, e.Role})
}

func procedures() group {
	return codes(fault.ProcedureUnfinished, fault.ClusterStopped, fault.ClusterFenced, fault.TwoPrimaryClusters)
}

func lostConnections() group {
	return codes(fault.HostDown, fault.HostHung, fault.NetworkPartition, fault.PacketLoss, fault.PortUnreachable)
}

func brokenDisk() group { return codes(fault.DiskFull, fault.DiskReadOnly) }

func brokenMachine() group {
	return brokenDisk().with(fault.PortInUse, fault.HelperUnusable, fault.MajorUpgradeNeeded)
}

func brokenCertificate() group { return codes(fault.CertificateMissing, fault.CertificateExpired) }

func stoppedService() group { return codes(fault.ServiceDown, fault.ServiceHangs) }

func brokenService() group {
	return stoppedService().with(fault.NotInstalled, fault.FileMissing, fault.DataMissing)
}

func staleService() group { return codes(fault.ReloadNeeded, fault.RestartNeeded) }

func brokenEtcd() group {
	return brokenService().of(roleEtcd).with(fault.EtcdDataUnusable, fault.EtcdWrongData, fault.EtcdFull)
}

// failedStart is why a member's server does not serve.
func failedStart() group {
	return codes(fault.StartFailed, fault.PatroniConfigInvalid, fault.StoppedWhilePaused, fault.PostgresHangs,
		fault.MemberRecovering, fault.MemberStopping, fault.MemberDamaged, fault.ForeignData, fault.ClusterDataLost)
}

func brokenServer() group {
	return join(failedStart(), brokenService().of(rolePatroni)).with(fault.SecondPrimary)
}

// brokenReplica is why a replica that runs does not follow the leader.
func brokenReplica() group {
	return codes(fault.ReplicationRejected, fault.ReplicaDiverged, fault.WALRemoved, fault.ReplicaCopying,
		fault.ReplicaCopyFailed, fault.ReplayPaused, fault.ReplayStalled, fault.WALReceiverStalled)
}

func lag() group { return codes(fault.ReplicaLag, fault.ReplicaCatchingUp, fault.ReplicaFallingBehind) }

func missingLeader() group {
	return codes(fault.NoLeader, fault.ElectionStuck, fault.PausedWithoutLeader)
}

func brokenPooler() group {
	return brokenService().of(rolePgBouncer).with(fault.PoolerPaused, fault.PoolerLookupFailed, fault.OpenFileLimit)
}

func brokenBalancer() group { return brokenService().of(roleHAProxy, roleKeepalived, rolePacemaker) }

func brokenArchive() group {
	return brokenService().of(rolePgBackRest).with(fault.ArchiveCommandChanged, fault.WALSegmentTruncated,
		fault.BackupStopFile, fault.RepositoryUnreadable, fault.RepositoryEmpty, fault.RepositoryOwner,
		fault.ForeignRepository, fault.VersionsIncompatible, fault.RepositoryUnresponsive)
}

func lockQueues() group { return codes(fault.LockQueue, fault.ReplayLockQueue, fault.CatalogLocked) }

func connectionLimits() group {
	return codes(fault.ConnectionLimit, fault.RoleConnectionLimit, fault.DatabaseConnectionLimit)
}

func deniedLogins() group {
	return codes(fault.PasswordExpired, fault.LoginDenied, fault.DatabaseClosed)
}

func poolQueues() group { return codes(fault.PoolFull, fault.PoolerNoServer) }

func wraparound() group { return codes(fault.XIDWraparound, fault.MultixactWraparound) }

func etcdSymptoms() group {
	return codes(fault.EtcdUnhealthy, fault.EtcdNoQuorum, fault.EtcdOutsideQuorum, fault.EtcdUnreachable)
}

// replicaSymptoms are what all members see of one that does not follow the leader.
func replicaSymptoms() group {
	return codes(fault.MemberDown, fault.NotStreaming, fault.ReplicaLag, fault.MemberSlotLost,
		fault.NoSynchronousReplica, fault.CommitsWaiting, fault.StandbyNotStreaming, fault.StandbyLag)
}

func clientSymptoms() group {
	return poolQueues().with(fault.PoolerUnhealthy, fault.BalancerNoPrimary, fault.BalancerTLSFailed,
		fault.VirtualIPUnhealthy)
}

func lateBackups() group { return codes(fault.BackupFailed, fault.BackupOverdue, fault.BackupMissing) }

func archiveSymptoms() group {
	return lateBackups().with(fault.ArchivingFailed, fault.ArchiveGap, fault.WALDropped, fault.RepositoryUnreadable,
		fault.RepositoryUnresponsive)
}

// serverSymptoms are what other services see of a member that does not serve.
func serverSymptoms() group {
	return join(replicaSymptoms(), clientSymptoms(), lateBackups()).with(fault.PatroniUnreachable, fault.NoLeader,
		fault.ReplicaDiverged, fault.MemberSettingDiffers, fault.ArchivingFailed)
}

func symptoms() group {
	return join(etcdSymptoms(), serverSymptoms(), archiveSymptoms()).with(fault.ElectionStuck)
}

// cutOffSymptoms are what a host reports that reaches few others. It does not speak for the cluster.
func cutOffSymptoms() group {
	return join(symptoms(), lag(), stoppedService().of(roleEtcd, rolePatroni)).with(fault.StartFailed,
		fault.PostgresHangs, fault.MemberRecovering, fault.MemberStopping, fault.SecondPrimary, fault.ReplicaCopyFailed,
		fault.PoolerLookupFailed, fault.RegionUnreachable, fault.EndpointsStale, fault.CheckFailed, fault.Other)
}

// alikeOnReplicas are one fault for all replicas of a sender.
func alikeOnReplicas() group {
	return codes(fault.ReplicationRejected, fault.NotStreaming, fault.ReplicaLag)
}
