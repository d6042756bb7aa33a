// Package control is the controller side of a run: it resolves the inventory for every host, connects to all hosts in
// parallel, dispatches plays and rolling steps, and collects the events.
//
// Prepare does everything that needs no connection, and reports all problems in the input at once. Run does the rest.
package control
