package conf

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/memory"
	"github.com/pgrun/pgrun/roles/internal/resize"
	"github.com/pgrun/pgrun/runner"
)

// ChooseMemory returns the bytes to derive the settings from, and a line to append to the configuration. Releases
// before 0.7.0 ignored a container's limit above 2 GB. So that a new release restarts no server, such a member keeps
// its size until Patroni next starts, or the limit changes.
func ChooseMemory(ctx context.Context, o *runner.Observer, size int64) (chosen int64, mark string) {
	if !o.Facts.Container || size <= memory.ContainerShare {
		return size, ""
	}
	text, _ := o.ReadFile(ctx, Path, 0) // a new member has none
	own, _ := Read(ctx, o)
	configured := resize.ReadConfigured(ctx, o, MemoryDropIn)
	isKept := configured>>20 == size>>20 && strings.Contains(string(text), memory.Provisional)
	if own.PostgreSQL.Parameters["shared_buffers"] == "512MB" && (configured == 0 || isKept) {
		return memory.ContainerShare, memory.Provisional
	}
	return size, ""
}
