// Package modules provides the idempotent primitives that roles are built from, and the two interfaces through which
// they access a machine.
//
// A module is a value that describes a wanted state. Its Check method gets a read-only Reader and returns the Change
// needed to reach that state, or nil. The type system thus enforces check mode: a module that writes during Check does
// not compile.
//
// internal/run/local implements Host for the local machine, and modules/fake implements it in memory for tests.
package modules
