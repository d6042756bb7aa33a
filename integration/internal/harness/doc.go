// Package harness is what all integration tests share: it starts labs, runs pgrun, writes as a client and checks the
// results.
package harness
