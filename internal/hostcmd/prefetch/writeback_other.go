//go:build !linux

package prefetch

// startWriteback does nothing: hosts run Linux.
func startWriteback(string) {}
