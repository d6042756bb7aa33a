package pgmonitor

import (
	"context"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Record writes the metrics of a run, on hosts that are watched.
func (r *Role) Record(ctx context.Context, h modules.Host, last runner.LastRun) error {
	if found, err := modules.Lookup(ctx, h, TextFiles+last.Suffix); err != nil || found == nil {
		return err
	}
	failed := 0
	if last.Failed {
		failed = 1
	}
	var text strings.Builder
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace
	for _, m := range []struct {
		name, help string
		value      int64
	}{
		{"pgrun_run_end_timestamp_seconds", "When the last run of pgrun ended here.", last.Ended.Unix()},
		{"pgrun_run_changed_steps", "How many steps it changed.", int64(last.Changed)},
		{"pgrun_run_failed", "Whether it failed, or lost its connection.", int64(failed)},
	} {
		fmt.Fprintf(&text, "# HELP %[1]s %[2]s\n# TYPE %[1]s gauge\n%[1]s{user=\"%[3]s\",playbook=\"%[4]s\"} %[5]d\n", m.name, m.help, escape(last.User), escape(last.Playbook), m.value)
	}
	return h.WriteFile(ctx, modules.Content{Path: TextFiles + last.Suffix + "/pgrun_run.prom", Data: []byte(text.String()), Attributes: modules.Root(0o644)})
}
