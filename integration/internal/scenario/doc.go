// Package scenario holds the steps that both the gate and other tests run.
package scenario
