// Package parallelism chooses how many processes restore or check data on a host.
package parallelism

// limit is also that of pgbackrest.processes. Each process has a connection and a process on the repository's host.
const limit = 64

// ForIdleHost returns the processes for a host on which no PostgreSQL serves clients meanwhile: one for each core.
func ForIdleHost(cpus int) int { return min(max(cpus, 1), limit) }

// ForServingHost returns the processes for a host that goes on serving: half of its cores.
func ForServingHost(cpus int) int { return ForIdleHost(cpus / 2) }
