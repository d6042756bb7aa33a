package haproxy

import (
	"context"
	"strconv"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/reload"
)

var startTime = regexp.MustCompile(`(?m)^haproxy_process_start_time_seconds (\d+)`)

// queryReload returns what the master process reports of its new worker. systemd's job succeeds in either case.
func (r *Role) queryReload(ctx context.Context, h modules.Host, a reload.Attempt) reload.Result {
	switch {
	case a.IsStart, a.Log.Has("Loading success."):
		return reload.Result{Outcome: reload.Accepted}
	case a.Log.Has("Loading failure!", "Failed to load worker"): // the second since 3.1
		return reload.Reject(journald.Errors(a.Log)...)
	}
	// journald drops lines of a busy balancer.
	metrics, _ := r.fetchStatsAs(ctx, h, "/metrics?scope=global", "") // the old worker may have another port or password
	found := startTime.FindSubmatch(metrics)
	if found == nil {
		return reload.Result{}
	}
	started, err := strconv.ParseInt(string(found[1]), 10, 64)
	return reload.AcceptIf(err == nil && started > a.Since.Unix())
}
