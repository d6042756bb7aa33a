package fake

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/internal/host/readonly"
	"github.com/pgrun/pgrun/modules"
)

type requestStub struct {
	method, url string
	respond     func(modules.Request) (*modules.Response, error)
}

// Handle stubs requests by method and URL. A URL that ends in * matches by prefix, and the method * matches any method.
// The most recent matching stub is used.
func (h *Host) Handle(method, url string, stub func(modules.Request) (*modules.Response, error)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.requestStubs = append(h.requestStubs, requestStub{method, url, stub})
}

// Serve stubs a fixed response.
func (h *Host) Serve(method, url string, status int, body string) {
	h.Handle(method, url, func(modules.Request) (*modules.Response, error) {
		return &modules.Response{Status: status, Header: map[string]string{}, Body: []byte(body)}, nil
	})
}

// Get implements modules.Reader. Connections to a URL without a stub are refused.
func (h *Host) Get(_ context.Context, r modules.Request) (*modules.Response, error) {
	r.Method = requestMethod(r)
	if err := readonly.CheckRequest(r); err != nil {
		return nil, err
	}
	return h.serveRequest(r)
}

// Send implements modules.Host.
func (h *Host) Send(_ context.Context, r modules.Request) (*modules.Response, error) {
	r.Method = requestMethod(r)
	h.mu.Lock()
	h.advanceClock()
	h.recordLine("send %s %s", r.Method, r.URL)
	h.recordBody(r.Body)
	h.mu.Unlock()
	return h.serveRequest(r)
}

func requestMethod(r modules.Request) string {
	return cmp.Or(r.Method, "GET")
}

func (h *Host) serveRequest(r modules.Request) (*modules.Response, error) {
	h.mu.Lock()
	var stub func(modules.Request) (*modules.Response, error)
	for _, known := range slices.Backward(h.requestStubs) {
		if (known.method == "*" || known.method == r.Method) && matchesURL(known.url, r.URL) {
			stub = known.respond
			break
		}
	}
	h.mu.Unlock()
	if stub == nil {
		return nil, fmt.Errorf("%s %s: %w", r.Method, r.URL, syscall.ECONNREFUSED)
	}
	return stub(r)
}

func matchesURL(pattern, url string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
		return strings.HasPrefix(url, prefix)
	}
	return pattern == url
}
