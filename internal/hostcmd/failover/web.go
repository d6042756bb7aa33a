package failover

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// requestTimeout is Patroni's own for a request to another member.
	requestTimeout = 2 * time.Second
	// hedgeDelay is how long one etcd member may be silent before the next one gets the request too.
	hedgeDelay = 100 * time.Millisecond
	maxBody    = 4 << 20
)

// webClient sends requests to etcd and to the REST APIs, with Patroni's certificate.
type webClient struct{ http.Client }

// newWebClient returns a client whose requests may take timeout. A host has requestTimeout to accept the connection.
func newWebClient(c config, timeout time.Duration) *webClient {
	dial := (&net.Dialer{Timeout: requestTimeout}).DialContext
	// The files are read for each connection, so that a renewed certificate needs no restart.
	dialTLS := func(ctx context.Context, network, address string) (net.Conn, error) {
		certificate, err := tls.LoadX509KeyPair(c.Etcd3.Cert, c.Etcd3.Key)
		if err != nil {
			return nil, err
		}
		trusted, err := os.ReadFile(c.Etcd3.CACert)
		if err != nil {
			return nil, err
		}
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		secure := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool(), ServerName: host}
		secure.RootCAs.AppendCertsFromPEM(trusted)
		// net/http goes on with a dial whose request has ended.
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		plain, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(plain, secure)
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = plain.Close()
			return nil, err
		}
		return conn, nil
	}
	return &webClient{http.Client{Timeout: timeout, Transport: &http.Transport{
		DialContext: dial, DialTLSContext: dialTLS, IdleConnTimeout: time.Minute,
	}}}
}

// send is an api.Sender.
func (w *webClient) send(ctx context.Context, r modules.Request) (*modules.Response, error) {
	request, err := http.NewRequestWithContext(ctx, r.Method, r.URL, bytes.NewReader(r.Body))
	if err != nil {
		return nil, err
	}
	if r.User != "" {
		request.SetBasicAuth(r.User, r.Password)
	}
	response, err := w.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxBody))
	return &modules.Response{Status: response.StatusCode, Body: body}, err
}

func listEtcdEndpoints(c config) (endpoints []runner.Address, err error) {
	for _, host := range c.Etcd3.Hosts {
		address, err := netip.ParseAddrPort(host)
		if err != nil {
			return nil, fmt.Errorf("%s: etcd3.hosts: %w", configPath, err)
		}
		endpoints = append(endpoints, runner.Address{Scheme: c.Etcd3.Protocol, Host: address})
	}
	if len(endpoints) == 0 {
		return nil, fmt.Errorf("%s has no etcd3.hosts", configPath)
	}
	return endpoints, nil
}

// newEtcdClient returns a client that loses no time on a silent member, as that on a lost leader's host is. A request
// may therefore reach several members, so each write must be safe to repeat.
func newEtcdClient(c config, web *webClient) (api.Client, error) {
	endpoints, err := listEtcdEndpoints(c)
	if err != nil {
		return api.Client{}, err
	}
	h := &hedger{send: web.send, endpoints: endpoints}
	own, _ := netip.ParseAddrPort(c.PostgreSQL.Address)
	for i, endpoint := range endpoints {
		if endpoint.Host.Addr() == own.Addr() {
			h.preferred.Store(int64(i))
		}
	}
	return api.New(h.sendToAny, endpoints[0]), nil
}

// hedger sends a request to one endpoint after the other, without waiting for a failure.
type hedger struct {
	send      api.Sender
	endpoints []runner.Address
	preferred atomic.Int64 // the endpoint that responded last
}

func (h *hedger) sendToAny(ctx context.Context, r modules.Request) (*modules.Response, error) {
	target, err := url.Parse(r.URL)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		endpoint int
		response *modules.Response
		err      error
	}
	results := make(chan result, len(h.endpoints))
	var failure result
	first, sent, received := int(h.preferred.Load()), 0, 0
	for {
		if sent < len(h.endpoints) {
			endpoint, request := (first+sent)%len(h.endpoints), r
			request.URL = h.endpoints[endpoint].URL(target.Path)
			sent++
			go func() {
				response, err := h.send(ctx, request)
				results <- result{endpoint, response, err}
			}()
		}
		select {
		case <-time.After(hedgeDelay):
		case got := <-results:
			if got.err == nil && got.response.Status == http.StatusOK {
				h.preferred.Store(int64(got.endpoint))
				return got.response, nil
			}
			// A member may refuse for a reason of its own, as a learner does. Its refusal says more than a timeout.
			if got.err == nil || failure.response == nil {
				failure = got
			}
			if received++; received == len(h.endpoints) {
				return failure.response, failure.err
			}
		}
	}
}
