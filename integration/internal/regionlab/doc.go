// Package regionlab builds the example two-regions in a lab.
package regionlab
