// Package failover tests that a leader which does not serve is replaced, that a busy one is not, and that no failover
// loses an acknowledged commit. A client writes to each member directly, so a replaced leader gets writes too.
//
//	PGRUN_FAILOVER_SEED=17    the faults of the chaos tests; by default the seed is new
//	PGRUN_FAILOVER_ROUNDS=30  so many faults in each of them; by default 8
//	PGRUN_FAILOVER_LOAD=1h    the duration of TestBusyLeaderStays; by default 5 minutes
package failover
