// Package cluster tests a running cluster: changes, drift, failover, faults, topologies and the newest packages.
package cluster
