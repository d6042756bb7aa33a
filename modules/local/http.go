//go:build linux

package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
)

const (
	requestDeadline = 10 * time.Second
	mostBody        = 1 << 20
	mostHeader      = 64 << 10
)

// Get implements modules.Reader.
func (h *Host) Get(ctx context.Context, r modules.Request) (*modules.Response, error) {
	if err := modules.ReadOnlyRequest(r); err != nil {
		return nil, err
	}
	return h.Send(ctx, r)
}

// Send implements modules.Host.
func (h *Host) Send(ctx context.Context, r modules.Request) (*modules.Response, error) {
	if err := begin(ctx); err != nil {
		return nil, err
	}
	if r.Method == "" {
		r.Method = http.MethodGet
	}
	deadline := r.Deadline
	if deadline == 0 {
		deadline = requestDeadline
	}
	bounded, cancel := context.WithTimeout(ctx, deadline)
	defer cancel()
	response, err := h.exchange(bounded, r)
	switch {
	case err == nil:
		return response, nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case bounded.Err() != nil:
		err = &modules.NoAnswerError{Within: deadline}
	}
	return nil, fmt.Errorf("%s %s: %w", r.Method, r.URL, err)
}

// exchange sends a request without a proxy, on a connection of its own.
func (h *Host) exchange(ctx context.Context, r modules.Request) (*modules.Response, error) {
	if address, only := strings.CutPrefix(r.URL, "tcp://"); only {
		return connect(ctx, address)
	}
	request, err := http.NewRequestWithContext(ctx, r.Method, r.URL, bytes.NewReader(r.Body))
	if err != nil {
		return nil, cause(err)
	}
	for name, value := range r.Header {
		request.Header.Set(name, value)
	}
	if r.User != "" {
		request.SetBasicAuth(r.User, r.Password)
	}
	transport, err := h.transport(ctx, r)
	if err != nil {
		return nil, err
	}
	client := http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	answer, err := client.Do(request)
	if err != nil {
		return nil, cause(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(io.LimitReader(answer.Body, mostBody))
	if err != nil {
		return nil, err
	}
	response := &modules.Response{Status: answer.StatusCode, Header: map[string]string{}, Body: body}
	for name, values := range answer.Header {
		response.Header[name] = values[0]
	}
	return response, nil
}

func (h *Host) transport(ctx context.Context, r modules.Request) (*http.Transport, error) {
	secure, err := h.clientTLS(ctx, r)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: mostHeader, TLSClientConfig: secure}
	if r.Socket != "" {
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", r.Socket)
		}
	}
	return transport, nil
}

func connect(ctx context.Context, address string) (*modules.Response, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &modules.Response{}, conn.Close()
}

// cause removes method and URL from an error: Send adds them.
func cause(err error) error {
	var urlError *url.Error
	if errors.As(err, &urlError) {
		return urlError.Err
	}
	return err
}
