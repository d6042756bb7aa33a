// Package runner is the contract between pgrun and its roles: what a role is, what it may know (View), read (Observer)
// and change (Target), and the events that report what happened.
//
// A role is Go code that runs on its own host, inside `pgrun worker`. It learns about other hosts from the inventory,
// from what their roles publish, or by querying a service from its own host.
//
// The subpackages execute a run: control runs the plays, ssh connects to the hosts, and worker runs the roles there.
package runner
