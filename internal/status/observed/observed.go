// Package observed has the records from which the controller works out a cluster's impact. Each says what one host
// sees, whether or not that is a fault.
package observed

import (
	"time"
)

// Layout is what the inventory promises. The controller reports it, so that it is known even if no host responds.
type Layout struct {
	Members, Etcd, Balancers []string
	BackupHosts              []string
	HasVirtualIP             bool
	HasBackups               bool
}

// Cluster is what a member learns from the REST APIs of all members.
type Cluster struct {
	Members []Member // those that respond
	// Leader holds the leader lock. LockLeft is set if that member does not respond as a running leader.
	Leader   string
	LockLeft time.Duration
	// IsLockFresh is set with LockLeft if the leader has not missed a renewal yet.
	IsLockFresh bool
	// ReadsEtcd is false if Leader, Paused and the members' roles in replication are not known.
	ReadsEtcd bool
	Paused    bool
	// Synchronous is set if only a synchronous replica may be promoted.
	Synchronous bool
	// IsStrict is set if a leader without a synchronous replica blocks commits. BlocksCommits is set if it does so now.
	IsStrict, BlocksCommits bool
	// HasOneCopy is set if commits should be synchronous, but are confirmed without a replica.
	HasOneCopy bool
	// PromisesFailover is set if the inventory's tags and settings would let a replica replace this leader.
	PromisesFailover bool
}

// RenewedLock says that the reporting member renews the leader lock, although its REST API does not respond.
type RenewedLock struct{}

// Member is the state of a server that Patroni manages.
type Member struct {
	Name string
	Up   bool
	// Primary is set if the server is out of recovery. A standby cluster has a StandbyLeader instead.
	Primary, StandbyLeader bool
	// Candidate is set for a replica that streams, has caught up, and has no tag against a promotion.
	Candidate   bool
	Synchronous bool
	// Barred says which tag or setting keeps Patroni from promoting the member: "db2 has the tag nofailover".
	Barred string
	// IsDetached is set for a member that does not stream, or is delayed.
	IsDetached bool
	NoSync     bool
}

// Closed says why clients are kept out on purpose. IsPartial is set if that holds only for some databases.
type Closed struct {
	Why       string
	IsPartial bool
}

// DownUnit is a service of the reporting host that is not active, according to systemd.
type DownUnit struct{ Name string }

// Etcd is the state of the reporting host's etcd member.
type Etcd struct {
	InQuorum bool
	IsFull   bool // the alarm NOSPACE, with which all members reject writes
	// Voters is set by etcd's leader.
	Voters []Voter
}

// Voter is a member that counts toward etcd's quorum.
type Voter struct {
	Host       string // "" if the inventory does not have it
	HasStarted bool
}

// Balancer lists the servers to which the reporting host's HAProxy sends clients.
type Balancer struct {
	Writes, Reads []string
	// Unreachable lists the members that would get no clients if they became the leader.
	Unreachable []string
	// MayRejectReads is set if the inventory keeps readers off the leader even while there is no replica.
	MayRejectReads bool `json:",omitempty"`
}

// VirtualIP says whether the reporting host has the virtual IP.
type VirtualIP struct{ Held bool }

// Archive says up to when one repository can restore the cluster.
type Archive struct {
	Repository string
	// Until is zero if nothing can be restored.
	Until time.Time
	// Current is set if no WAL is missing since the newest backup, so that Until moves on as WAL is archived.
	Current bool
	// Why says in a few words why the repository is not current: "there is no backup yet".
	Why string
	// IsUnknown is set if the repository could not be read in time. Why then says so.
	IsUnknown bool
	// BackupEnd is when its newest backup ended.
	BackupEnd time.Time
	// Newest is the name of its last WAL segment, or "".
	Newest string
}

// Archiver says how far the reporting member's WAL is archived.
type Archiver struct {
	// Until is the time up to which all commits are archived.
	Until time.Time
	// Bytes of WAL wait, the oldest for Age. Both are 0 without a backlog.
	Bytes int64
	Age   time.Duration
	// Segments are the newest complete ones, by name. A replica reports nothing else.
	Segments []Segment
}

// Segment is a complete WAL segment on a member.
type Segment struct {
	Name      string
	Completed int64 // Unix time
	// Bytes and Age are 0 unless it waits for the archiver.
	Bytes int64         `json:",omitempty"`
	Age   time.Duration `json:",omitempty"`
}
