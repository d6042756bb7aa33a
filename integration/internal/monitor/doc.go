// Package monitor queries the Prometheus of a lab.
package monitor
