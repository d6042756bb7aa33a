package conf

import "bytes"

// DiffersOnlyInBootstrap reports whether two configurations are the same to a member of an existing cluster.
func DiffersOnlyInBootstrap(a, b []byte) bool {
	return bytes.Equal(withoutBootstrap(a), withoutBootstrap(b))
}
