//go:build linux

package local

import (
	"cmp"
	"context"

	"github.com/pgrun/pgrun/modules"
)

// Options configures a Host.
type Options struct {
	// Root is prepended to every file path, for tests; "" is /. It does not apply to commands, accounts, requests and
	// units.
	Root string
}

// Host is the local machine. It is safe for concurrent use.
type Host struct {
	root string
	task *identity // nil unless the host was created by As
	*shared
}

// shared is the state that the hosts of all users share.
type shared struct {
	accounts accounts
	bus      systemdBus
	queries  queryCache
}

var _ modules.Host = (*Host)(nil)

// New returns a Host for the local machine.
func New(o Options) *Host {
	o.Root = cmp.Or(o.Root, "/")
	return &Host{root: o.Root, shared: &shared{}}
}

// Close closes the connection to systemd.
func (h *Host) Close() error {
	h.bus.close()
	return nil
}

func checkContext(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}
