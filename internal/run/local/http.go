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

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/readonly"
	"github.com/pgrun/pgrun/internal/pg/pgtls"
	"github.com/pgrun/pgrun/modules"
)

const (
	requestDeadline = 10 * time.Second
	maxBody         = 1 << 20
	maxHeader       = 64 << 10
)

// Get implements modules.Reader.
func (h *Host) Get(ctx context.Context, r modules.Request) (*modules.Response, error) {
	if err := readonly.CheckRequest(r); err != nil {
		return nil, err
	}
	if !r.Recall {
		return h.Send(ctx, r)
	}
	type url string
	return rounds.Recall(ctx, url(r.URL), func() (*modules.Response, error) { return h.Send(ctx, r) })
}

// Send implements modules.Host.
func (h *Host) Send(ctx context.Context, r modules.Request) (*modules.Response, error) {
	if err := checkContext(ctx); err != nil {
		return nil, err
	}
	r.Method = cmp.Or(r.Method, http.MethodGet)
	deadline := r.Deadline
	deadline = cmp.Or(deadline, requestDeadline)
	bounded, cancel := gauge.WithTimeout(ctx, deadline, nil)
	defer cancel()
	response, err := h.tryTLSFirst(bounded, r)
	due, hasDeadline := bounded.Deadline()
	switch {
	case err == nil:
		return response, nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case bounded.Err() != nil, hasDeadline && !time.Now().Before(due): // a dial can time out before the context does
		err = &neterr.NoAnswerError{Within: deadline}
	}
	return nil, fmt.Errorf("%s %s: %w", r.Method, r.URL, err)
}

// roundTrip sends a request. It uses a new connection unless one is cached in ctx (see [rounds.Start]).
func (h *Host) roundTrip(ctx context.Context, r modules.Request) (*modules.Response, error) {
	if address, only := strings.CutPrefix(r.URL, "tcp://"); only {
		return probeTCP(ctx, address)
	}
	if address, only := strings.CutPrefix(r.URL, pgtls.Scheme); only {
		secure, err := loadTLSConfig(r.TLS)
		if err != nil {
			return nil, err
		}
		return &modules.Response{}, pgtls.Handshake(ctx, address, secure)
	}
	request, err := http.NewRequestWithContext(ctx, r.Method, r.URL, bytes.NewReader(r.Body))
	if err != nil {
		return nil, unwrapURLError(err)
	}
	for name, value := range r.Header {
		request.Header.Set(name, value)
	}
	request.Host = cmp.Or(request.Header.Get("Host"), request.Host)
	if r.User != "" {
		request.SetBasicAuth(r.User, r.Password)
	}
	transport, err := h.sharedTransport(ctx, r)
	if err != nil {
		return nil, err
	}
	if !transport.DisableKeepAlives {
		// This header is not sent. It makes net/http retry a POST if the server closed the idle connection.
		request.Header["Idempotency-Key"] = nil
	}
	client := http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, unwrapURLError(err)
	}
	defer response.Body.Close()
	return readResponse(response, r.MaxBody)
}

func readResponse(raw *http.Response, maxBytes int64) (*modules.Response, error) {
	limit := int64(maxBody)
	if maxBytes > 0 {
		limit = maxBytes + 1
	}
	var body bytes.Buffer
	if raw.Body != http.NoBody { // preallocate: growing incrementally would use several times the memory
		body.Grow(int(min(max(raw.ContentLength, 0), limit)) + bytes.MinRead)
	}
	size, err := body.ReadFrom(io.LimitReader(raw.Body, limit))
	if err != nil {
		return nil, err
	}
	if maxBytes > 0 && size > maxBytes {
		return nil, fmt.Errorf("the response is larger than %d bytes", maxBytes)
	}
	_, reason, _ := strings.Cut(raw.Status, " ")
	response := &modules.Response{
		Status: raw.StatusCode, Reason: reason, Header: map[string]string{}, Body: body.Bytes(),
	}
	for name, values := range raw.Header {
		response.Header[name] = values[0]
	}
	return response, nil
}

// transportKey holds the request fields that determine a transport.
type transportKey struct {
	tls                          modules.TLS
	ca, cert, key, socket, proxy string
	insecure                     bool
	idleTimeout                  time.Duration
}

// sharedTransport returns the transport cached in ctx for a read-only request. Any other request gets a new transport.
func (h *Host) sharedTransport(ctx context.Context, r modules.Request) (*http.Transport, error) {
	transport, err := h.newTransport(ctx, r)
	if err != nil {
		return nil, err
	}
	if readonly.CheckRequest(r) != nil {
		return transport, nil
	}
	key := transportKey{r.TLS, r.CA, r.Cert, r.Key, r.Socket, r.Proxy, r.Insecure, r.Silence}
	kept, _ := rounds.Keep(ctx, key, func() (*http.Transport, func()) {
		transport.DisableKeepAlives, transport.IdleConnTimeout = false, maxSessionIdle
		return transport, transport.CloseIdleConnections
	})
	return cmp.Or(kept, transport), nil
}

func (h *Host) newTransport(ctx context.Context, r modules.Request) (*http.Transport, error) {
	secure, err := h.clientTLS(ctx, r)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeader, TLSClientConfig: secure}
	if r.Proxy != "" {
		proxy, err := url.Parse(r.Proxy)
		if err != nil {
			return nil, errors.New("the address of the proxy is not a URL") // omit the address: it may contain a password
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
			conn = quickAckConn{tcp}
		}
		if r.Silence > 0 {
			conn = idleTimeoutConn{conn, r.Silence}
		}
		return conn, nil
	}
	return transport, nil
}

// quickAckConn is a connection without delayed ACKs. Patroni sends header and body separately with Nagle's algorithm
// enabled, so delayed ACKs would add 40 ms to each response.
type quickAckConn struct{ *net.TCPConn }

func (c quickAckConn) Read(data []byte) (int, error) {
	if raw, err := c.SyscallConn(); err == nil { // TCP_QUICKACK is not permanent, so set it on every read
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1) })
	}
	return c.TCPConn.Read(data)
}

// idleTimeoutConn is a connection that fails if a read or write makes no progress within the timeout.
type idleTimeoutConn struct {
	net.Conn
	timeout time.Duration
}

func (c idleTimeoutConn) Read(data []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout))
	return c.Conn.Read(data)
}

func (c idleTimeoutConn) Write(data []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout))
	return c.Conn.Write(data)
}

func probeTCP(ctx context.Context, address string) (*modules.Response, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &modules.Response{}, conn.Close()
}

// unwrapURLError removes the method and URL from an error, because Send adds them.
func unwrapURLError(err error) error {
	if urlError, ok := errors.AsType[*url.Error](err); ok {
		return urlError.Err
	}
	return err
}
