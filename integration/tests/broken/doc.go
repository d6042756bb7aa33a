// Package broken runs the table of broken clusters, which is in internal/brokenlab.
package broken
