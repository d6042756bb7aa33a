package fault

// Poolers and balancers.
const (
	// Clients have waited 5 s because all `pgbouncer.pool_size` connections of a pool are in use.
	PoolFull Code = "pool-full"

	// A client, often `pg_dump` or a migration, has used a feature that
	// [a pool in transaction mode lacks](connecting.md#what-a-pool-in-transaction-mode-lacks). The server connection
	// has caused 3 errors in the last minute, holds an advisory lock outside a transaction, or got a notification with
	// no client attached. Give that client the direct address that `pgrun connect` prints.
	PoolSessionState Code = "pool-session-state"

	// Clients have waited 5 s, and PgBouncer gets no connection to PostgreSQL. Look for the cause in `pgrun logs
	// --service pgbouncer`.
	PoolerNoServer Code = "pooler-no-server"

	// PgBouncer has reached 95 % of `pgbouncer.max_clients`.
	PoolerClientLimit Code = "pooler-client-limit"

	// Somebody has paused PgBouncer, or paused or disabled a database there. Or a run of pgrun holds the clients while
	// it works on the leader. The fault then says when they continue at the latest, which they do even if that run has
	// died.
	PoolerPaused Code = "pooler-paused"

	// PgBouncer cannot look up passwords, so no client can log in through it.
	PoolerLookupFailed Code = "pooler-lookup-failed"

	// PgBouncer keeps ending a role's connections. Errors that a change of leader also causes count only while they
	// come every second. `pgrun logs --service pgbouncer` shows the reasons.
	PoolerErrors Code = "pooler-errors"

	// PgBouncer runs, but its console cannot be read. `site.yml` repairs PgBouncer's files.
	PoolerUnhealthy Code = "pooler-unhealthy"

	// Fewer processes run than `pgbouncer.processes` asks for.
	PoolerProcessMissing Code = "pooler-process-missing"

	// HAProxy has no server for writes, or more than one. This is normal during a failover. If the cluster has a
	// leader, the backend `primary-MEMBER` on HAProxy's statistics page shows why its health check fails.
	BalancerNoPrimary Code = "balancer-no-primary"

	// Clients cannot write, and no host reports a fault that explains why. If no balancer has the virtual IP, a host
	// that has left the inventory may still hold it: stop keepalived or Pacemaker there. A run only warns of this
	// fault.
	WritesImpossible Code = "writes-impossible"

	// Like [writes-impossible](#writes-impossible), for readers.
	ReadsImpossible Code = "reads-impossible"

	// A port of HAProxy uses 95 % of its connections, or a server or the whole process uses all of them. At the limit,
	// new clients wait.
	BalancerClientLimit Code = "balancer-client-limit"

	// A member was set to `MAINT` or `DRAIN` at HAProxy's socket, and gets no clients. A reload does not undo this.
	BackendDisabled Code = "backend-disabled"

	// HAProxy's health check fails in the TLS handshake with a member's Patroni, so that member gets no clients.
	BalancerTLSFailed Code = "balancer-tls-failed"

	// The timer that closes a balancer's ports while they have no server is not working.
	// [Clients of two regions](regions.md#clients) may not find the primary.
	EndpointsStale Code = "endpoints-stale"

	// No balancer responds at a virtual IP, or Pacemaker has no quorum or would lose it with one more balancer. Start
	// the balancers, run `site.yml`, and check the network between them.
	VirtualIPUnhealthy Code = "virtual-ip-unhealthy"

	// Two balancers hold the virtual IP, because they do not hear each other. keepalived needs VRRP (IP protocol 112).
	// Repair the network between them.
	VirtualIPConflict Code = "virtual-ip-conflict"
)
