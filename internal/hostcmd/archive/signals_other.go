//go:build !linux

package archive

// dieOfSignals has nothing to do: hosts run Linux.
func dieOfSignals() {}
