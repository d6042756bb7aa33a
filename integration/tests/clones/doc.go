// Package clones tests clone.yml.
package clones
