// Package chaos judges what clients recorded during a round of faults, and what the cluster reports afterwards. It
// needs no hosts; integration/tests/chaos runs the rounds.
package chaos
