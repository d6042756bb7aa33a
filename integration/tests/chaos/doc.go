// Package chaos tests that a fault in the middle of an operation costs no data, and leaves nothing behind.
//
// All rounds share one cluster: the example reference, with rto: fast and synchronous_mode_strict. A round's seed
// chooses an operation, a fault, its victim, its duration, and the event of the run at which it strikes. Clients record
// a History on every port. After the fault is healed, a run that failed is repeated, and the printed advice is
// followed. Then:
//
//   - every member has every acknowledged row;
//   - no two servers have acknowledged writes at once;
//   - nothing is paused, locked or held;
//   - pgrun status reports a healthy cluster, every port serves, and the writes arrive at the leader that it names.
//
// The environment chooses the rounds:
//
//	PGRUN_CHAOS_SEEDS=17,4711   these rounds; by default the seeds are new
//	PGRUN_CHAOS_ROUNDS=30       so many rounds; by default as many as begin within 18 minutes
//	PGRUN_LAB=/tmp/chaos        keep the cluster in this directory, and use it again
//
// A seed repeats the choices, but not the timing of the hosts. The checks themselves need no hosts, and have unit
// tests.
package chaos
