package patronikit

import (
	"context"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/postgres"
)

// Checkpoint runs CHECKPOINT to shorten the following shutdown, during which clients wait.
func Checkpoint(server postgres.Server) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		script := server.Script(ctx, h, "postgres", "CHECKPOINT;", nil).Command()
		script.Deadline = gauge.Deadline
		progress := pggauge.NewServer(server.Bin, server.Data)
		read := func(ctx context.Context) (gauge.Reading, error) { return progress.ReadCheckpoint(ctx, h) }
		err := gauge.Watch(ctx, gauge.Standstill, read, func(ctx context.Context) error {
			_, err := h.Exec(ctx, script)
			return err
		})
		return pggauge.AddCause(err, func() string { return progress.ExplainStandstill(ctx, h) })
	}
	return modules.Always("checkpoint",
		modules.Change{Label: modules.Verb("run").Of("a checkpoint"), Deadline: gauge.Deadline, Apply: apply})
}
