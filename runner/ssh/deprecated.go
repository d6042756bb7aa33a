package ssh

import (
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// Connection says how a host is reached.
//
// Deprecated: Use inventory.Connection.
type Connection = inventory.Connection

// ErrUnreachable matches every error that kept pgrun from logging in.
//
// Deprecated: Use runner.ErrUnreachable.
var ErrUnreachable = runner.ErrUnreachable
