package pgmonitor

import (
	"context"
	"fmt"
	"strconv"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/runner"
)

var (
	lastSuccess = regexp.MustCompile(`(?m)^\w+_config_last_reload_success_timestamp_seconds (\S+)`)
	reloadError = regexp.MustCompile(`Error reloading config|Failed to apply configuration|loading groups failed|` +
		`Loading configuration file failed|subscribers failed to apply new config`)
)

// monitorProof queries Prometheus or Alertmanager on its port.
func monitorProof(port int) *reload.Proof {
	return &reload.Proof{Query: func(ctx context.Context, h modules.Host, a reload.Attempt) reload.Result {
		if lines := journald.Matching(a.Log, reloadError, 3); len(lines) > 0 {
			return reload.Reject(journald.ExplainExit(lines)...)
		}
		answer, err := h.Get(ctx, modules.Request{URL: fmt.Sprintf("http://127.0.0.1:%d/metrics", port)})
		if err != nil {
			return reload.Result{}
		}
		found := lastSuccess.FindSubmatch(answer.Body)
		if found == nil {
			return reload.Result{}
		}
		seconds, err := strconv.ParseFloat(string(found[1]), 64)
		return reload.AcceptIf(err == nil && seconds*1000 >= float64(a.Since.UnixMilli()))
	}}
}

// exporterProof waits for a restarted exporter to respond. One that rejects its files exits.
func (r *Role) exporterProof(e exporter, v *runner.View) *reload.Proof {
	return &reload.Proof{Query: func(ctx context.Context, h modules.Host, a reload.Attempt) reload.Result {
		// After a rollback it listens on its former port.
		return reload.AcceptIf(a.Log.Has("TLS is enabled", "TLS is disabled") || r.probeExporter(ctx, h, e, v) == nil)
	}}
}
