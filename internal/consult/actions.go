package consult

// Routes is the action of a balancer that reports a fact for each member that it knows: Reachable, or why it could not
// send clients there. A balancer that is not running reports none.
const Routes = "routes"

// Peers is like Routes, for a member: whether it could replicate from each of the others.
const Peers = "peers"

// NoPrimary is the action of a member that refuses if its PostgreSQL may accept writes.
const NoPrimary = "no-primary"

// Versions is the action that reports a fact for each package on hold: its version. The controller runs it once in a
// run, and repeats the answers.
const Versions = "versions"

// Files is the action of the leader that reports a fact for each file outside its data directory that a database uses:
// what needs the file, and how to install it.
const Files = "needed-files"

// Fitness is the action of a member that refuses if its status denies a failover to it.
const Fitness = "can-take-over"

// BackupGauge is the action that reports a fact of the same name while a backup runs: its gauge.Reading, as JSON.
const BackupGauge = "backup-progress"

// Progress is the action of a member that reports how far its server's copy, recovery or shutdown is. A wait may ask
// for it for as long as that work moves.
const Progress = "progress"

// Reachable is the value of a fact of Routes and Peers.
const Reachable = "reachable"

// Backups is the action of a backup host that reports its repository's directory, whether that has backups of the
// cluster, and where its WAL ends. It works before pgBackRest is installed.
const Backups = "stored-backups"

// PooledClients is the action of a pooler that reports the number of its clients, idle ones included, for each
// database and each role that has some. A pooler that is not running reports none.
const PooledClients = "pooled-clients"

// A fact of PooledClients is named by one of these prefixes and the object's name.
const (
	OfDatabase = "database "
	OfRole     = "role "
)

// Lockouts is the action of a member that reports why replicas could not log in again.
const Lockouts = "lockouts"

// The facts of Lockouts.
const (
	RoleLockout = "role" // whichever member is the leader
	RuleLockout = "rule" // if this one is
)

// Startable is the action that checks whether a role's services would start. The worker adds the findings of its Show
// to the role's status, and calls its Early before work that restarts them.
const Startable = "startable"

// TrustsCA is the action of an etcd member that reports a fact of the same name: "true" if the member trusts the
// inventory's CA, and otherwise "false". A member without data reports none.
const TrustsCA = "trusts-ca"
