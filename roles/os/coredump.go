package os

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const coreLimit = writtenByPgrun + `# The kernel pipes core dumps to a program, such as apport, at any limit but 1 byte.
[Service]
LimitCORE=1
`

// applyCoreLimit keeps the services' memory, with its keys and rows, from a program that collects core dumps. The
// roles' own drop-ins have the limit 0, and a change to those would make a restart of every service due. This one
// sorts after them, and takes effect at a service's next start.
func (*Role) applyCoreLimit(ctx context.Context, t *runner.Target) error {
	pattern, err := t.ReadFile(ctx, "/proc/sys/kernel/core_pattern", 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !strings.HasPrefix(string(pattern), "|") {
		return nil
	}
	_, units := guardedServices(t.Host)
	var steps []modules.Module
	for _, unit := range append(units, ownUnits) {
		dir := "/etc/systemd/system/" + linux.UnitName(unit) + ".d"
		steps = append(steps, modules.Directory{Path: dir, Attributes: modules.Root(0o755)},
			modules.File{Path: dir + "/pgrun_core.conf", Content: coreLimit, Attributes: modules.Root(0o644)})
	}
	return t.Ensure(ctx, steps...)
}
