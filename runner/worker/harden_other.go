//go:build !linux

package worker

// hardenProcess does nothing here: all workers run on Linux.
func hardenProcess() error { return nil }
