package patroni

import (
	"github.com/pgrun/pgrun/roles/internal/procedure/clone"
	"github.com/pgrun/pgrun/runner"
)

var _ runner.SourceReader = (*Role)(nil)

// Tunnels implements runner.SourceReader, for clone.yml.
func (*Role) Tunnels(v *runner.View) []runner.Tunnel { return clone.Tunnels(v) }
