// Package regions tests standby clusters: switchover and failover between regions, and the adoption of a server.
package regions
