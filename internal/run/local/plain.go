//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptrace"
	"os"
	"strings"
	"sync/atomic"

	"github.com/pgrun/pgrun/modules"
)

// tryTLSFirst sends a request, and repeats it without TLS if its modules.PlainRule allows that.
func (h *Host) tryTLSFirst(ctx context.Context, r modules.Request) (*modules.Response, error) {
	rest, hasTLS := strings.CutPrefix(r.URL, "https://")
	if !hasTLS || !allowsPlain(r.TLS.Plain) {
		return h.roundTrip(ctx, r)
	}
	var isSent atomic.Bool // a request that the server may have received is never repeated
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { isSent.Store(true) }}
	response, failure := h.roundTrip(httptrace.WithClientTrace(ctx, trace), r)
	if failure == nil || isSent.Load() || ctx.Err() != nil {
		return response, failure
	}
	r.URL, r.TLS = "http://"+rest, modules.TLS{}
	response, err := h.roundTrip(ctx, r)
	switch {
	case err != nil && err.Error() != failure.Error():
		return nil, fmt.Errorf("%w; without TLS: %w", failure, err)
	case err != nil, response.Status == http.StatusBadRequest && strings.Contains(string(response.Body), "HTTPS server"):
		return nil, failure
	}
	return response, nil
}

func allowsPlain(rule modules.PlainRule) bool {
	if _, err := os.Lstat(rule.While); err == nil {
		return true
	}
	_, err := os.Lstat(rule.Until)
	return rule.Until != "" && errors.Is(err, fs.ErrNotExist)
}
