package inventory

import "net/netip"

// Instance is the machine of a cloud that a source has found for a host.
type Instance struct {
	ID     string
	Region string
	State  string // in the cloud's words: pending, running, stopped
	// Former has the addresses of earlier instances with the host's name that the cloud has reported as terminated.
	Former []netip.Addr
}
