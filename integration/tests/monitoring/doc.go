// Package monitoring tests metrics, alerts, their receivers and their runbooks.
package monitoring
