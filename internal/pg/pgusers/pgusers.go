// Package pgusers names the database roles that Patroni and pgrun use.
package pgusers

// The roles that Patroni and pgrun use.
const (
	Superuser  = "postgres"
	Replicator = "replicator"
	RewindUser = "rewind_user"
	Probe      = "pgrun_probe"
	Monitor    = "pgrun_monitor"
)
