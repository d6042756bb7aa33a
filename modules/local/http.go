//go:build linux

package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/sys/unix"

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
	if !r.Recall {
		return h.Send(ctx, r)
	}
	type url string
	return modules.Recall(ctx, url(r.URL), func() (*modules.Response, error) { return h.Send(ctx, r) })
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

// exchange sends a request, on a connection of its own unless a round keeps one.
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
	request.Host = cmp.Or(request.Header.Get("Host"), request.Host)
	if r.User != "" {
		request.SetBasicAuth(r.User, r.Password)
	}
	transport, err := h.keptTransport(ctx, r)
	if err != nil {
		return nil, err
	}
	if !transport.DisableKeepAlives {
		request.Header["Idempotency-Key"] = nil // not sent; a POST is repeated too if the server has closed meanwhile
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
	return receive(answer, r.MaxBody)
}

func receive(answer *http.Response, most int64) (*modules.Response, error) {
	limit := int64(mostBody)
	if most > 0 {
		limit = most + 1
	}
	var body bytes.Buffer
	if answer.Body != http.NoBody { // growing by steps would take several times the memory
		body.Grow(int(min(max(answer.ContentLength, 0), limit)) + bytes.MinRead)
	}
	size, err := body.ReadFrom(io.LimitReader(answer.Body, limit))
	if err != nil {
		return nil, err
	}
	if most > 0 && size > most {
		return nil, fmt.Errorf("the answer is larger than %d bytes", most)
	}
	_, reason, _ := strings.Cut(answer.Status, " ")
	response := &modules.Response{
		Status: answer.StatusCode, Reason: reason, Header: map[string]string{}, Body: body.Bytes(),
	}
	for name, values := range answer.Header {
		response.Header[name] = values[0]
	}
	return response, nil
}

// route is what a transport depends on.
type route struct {
	tls                          modules.TLS
	ca, cert, key, socket, proxy string
	insecure                     bool
	silence                      time.Duration
}

// keptTransport returns the round's transport for a request that only reads, and otherwise a new one.
func (h *Host) keptTransport(ctx context.Context, r modules.Request) (*http.Transport, error) {
	transport, err := h.transport(ctx, r)
	if err != nil {
		return nil, err
	}
	if modules.ReadOnlyRequest(r) != nil {
		return transport, nil
	}
	key := route{r.TLS, r.CA, r.Cert, r.Key, r.Socket, r.Proxy, r.Insecure, r.Silence}
	kept, _ := modules.Keep(ctx, key, func() (*http.Transport, func()) {
		transport.DisableKeepAlives, transport.IdleConnTimeout = false, idleSession
		return transport, transport.CloseIdleConnections
	})
	return cmp.Or(kept, transport), nil
}

func (h *Host) transport(ctx context.Context, r modules.Request) (*http.Transport, error) {
	secure, err := h.clientTLS(ctx, r)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: mostHeader, TLSClientConfig: secure}
	if r.Proxy != "" {
		proxy, err := url.Parse(r.Proxy)
		if err != nil {
			return nil, errors.New("the address of the proxy is not a URL") // it may have a password in it
		}
		transport.Proxy = http.ProxyURL(proxy)
	}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		if r.Socket != "" {
			network, address = "unix", r.Socket
		}
		conn, err := (&net.Dialer{Timeout: r.Silence}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if tcp, is := conn.(*net.TCPConn); is {
			conn = acknowledging{tcp}
		}
		if r.Silence > 0 {
			conn = impatient{conn, r.Silence}
		}
		return conn, nil
	}
	return transport, nil
}

// acknowledging is a connection without delayed ACKs. Patroni sends header and body apart, and with Nagle's
// algorithm: each of its answers would take 40 ms longer.
type acknowledging struct{ *net.TCPConn }

func (c acknowledging) Read(data []byte) (int, error) {
	if raw, err := c.SyscallConn(); err == nil { // the kernel forgets the option
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1) })
	}
	return c.TCPConn.Read(data)
}

// impatient is a connection that fails when nothing has moved for a while.
type impatient struct {
	net.Conn
	silence time.Duration
}

func (c impatient) Read(data []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.silence))
	return c.Conn.Read(data)
}

func (c impatient) Write(data []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.silence))
	return c.Conn.Write(data)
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
