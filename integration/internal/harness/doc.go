// Package harness has the helpers that all integration tests share. They start labs, run pgrun, write as a client and
// check the results.
package harness
