//go:build !linux

package local

import (
	"context"
	"errors"

	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
)

// Options configures a Host.
type Options struct{ Root string }

// Host works on Linux only. Elsewhere pgrun can only be a controller, and every
// method returns an error.
type Host struct{}

var _ modules.Host = (*Host)(nil)

// New returns a Host for the local machine.
func New(Options) *Host { return &Host{} }

// Close does nothing.
func (h *Host) Close() error { return nil }

func unsupportedError() error {
	return errors.New("pgrun configures only Linux machines; this machine can only be a controller")
}

// Lstat returns an error.
func (h *Host) Lstat(context.Context, string) (*modules.Stat, error) { return nil, unsupportedError() }

// ReadFile returns an error.
func (h *Host) ReadFile(context.Context, string, int64) ([]byte, error) {
	return nil, unsupportedError()
}

// ReadDir returns an error.
func (h *Host) ReadDir(context.Context, string) ([]string, error) { return nil, unsupportedError() }

// Query returns an error.
func (h *Host) Query(context.Context, modules.Command) (*modules.Result, error) {
	return nil, unsupportedError()
}

// Get returns an error.
func (h *Host) Get(context.Context, modules.Request) (*modules.Response, error) {
	return nil, unsupportedError()
}

// Unit returns an error.
func (h *Host) Unit(context.Context, string) (*modules.Unit, error) { return nil, unsupportedError() }

// WriteFile returns an error.
func (h *Host) WriteFile(context.Context, modules.Content) error { return unsupportedError() }

// MakeDir returns an error.
func (h *Host) MakeDir(context.Context, string, modules.Attributes) error { return unsupportedError() }

// Link returns an error.
func (h *Host) Link(context.Context, string, string) error { return unsupportedError() }

// SetAttributes returns an error.
func (h *Host) SetAttributes(context.Context, string, modules.Attributes) error {
	return unsupportedError()
}

// Remove returns an error.
func (h *Host) Remove(context.Context, string) error { return unsupportedError() }

// Exec returns an error.
func (h *Host) Exec(context.Context, modules.Command) (*modules.Result, error) {
	return nil, unsupportedError()
}

// Send returns an error.
func (h *Host) Send(context.Context, modules.Request) (*modules.Response, error) {
	return nil, unsupportedError()
}

// Announce returns an error.
func (h *Host) Announce(context.Context, string, string, modules.TLS, func() []byte) (func(), error) {
	return nil, unsupportedError()
}

// Job returns an error.
func (h *Host) Job(context.Context, string, string) error { return unsupportedError() }

// As returns an error.
func (h *Host) As(context.Context, string) (modules.Host, userdb.Account, error) {
	return nil, userdb.Account{}, unsupportedError()
}
