package conf

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/resize"
	"github.com/pgrun/pgrun/runner"
)

// MemoryDropIn is the path of the drop-in that FitMemory writes.
const MemoryDropIn = resize.PatroniDropIn

// FitMemory returns the step that lets PostgreSQL start on a host that has lost memory. It must follow [Step].
func FitMemory(ctx context.Context, o *runner.Observer) modules.Module {
	return WithDaemonReload(resize.NewPatroniDropIn(ctx, o, Path))
}
