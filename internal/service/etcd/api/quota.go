package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// noSpace is the alarm with which etcd rejects all writes, until somebody disarms it.
const noSpace = "NOSPACE"

// IsFull reports whether any member has raised the alarm NOSPACE.
func (s Status) IsFull() bool {
	return slices.ContainsFunc(s.Errors, func(text string) bool { return strings.Contains(text, noSpace) })
}

// Quota returns the quota, in bytes, with which the first endpoint runs. Before 3.6, only the metrics have it.
func (c Client) Quota(ctx context.Context) (int64, error) {
	if len(c.Endpoints) == 0 {
		return 0, errors.New("no etcd member to query")
	}
	response, err := c.getPage(ctx, c.Endpoints[0], "/metrics")
	if err != nil {
		return 0, err
	}
	var quota float64
	_, value, _ := strings.Cut(string(response.Body), "\netcd_server_quota_backend_bytes ")
	if _, err := fmt.Sscan(value, &quota); err != nil {
		return 0, fmt.Errorf("etcd's metrics do not have its quota: %w", err)
	}
	return int64(quota), nil
}

// DisarmNoSpace clears a member's alarm NOSPACE, if it has one. It leaves other alarms, such as CORRUPT.
func (c Client) DisarmNoSpace(ctx context.Context, member uint64) error {
	in := struct {
		Action string `json:"action"`
		Member uint64 `json:"memberID,string"`
		Alarm  string `json:"alarm"`
	}{"DEACTIVATE", member, noSpace}
	return c.callAPI(ctx, "/v3/maintenance/alarm", in, &struct{}{})
}
