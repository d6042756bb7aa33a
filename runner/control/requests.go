package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// errNoOtherHost is the reply when the controller runs on the requesting host and cannot reach any other.
var errNoOtherHost = errors.New("the run has no other host")

// response computes the answer to a worker's request. It may take a long time.
type response func() (body []byte, err error)

// responder handles one kind of worker request. It returns an error for a request that a genuine worker would never
// send.
type responder func(body []byte) (response, error)

// responders maps each kind of request that a host may send to its responder.
type responders map[string]responder

func respondNoOtherHost() ([]byte, error) { return nil, errNoOtherHost }

// startResponse answers a worker's request in the background, so that the receive loop is not blocked.
func (l *link) startResponse(request *wire.Reply) error {
	take, known := l.responders[request.Ask]
	if !known {
		return protocolError("a request for %.20q", request.Ask)
	}
	respond, err := take(request.Body)
	if err != nil {
		return err
	}
	go func() {
		body, err := respond()
		answer := wire.Answer{Number: request.Number, Inside: errors.Is(err, errNoOtherHost)}
		if err != nil {
			answer.Failed = err.Error()
		}
		_ = l.send(wire.Request{Answer: &answer, Body: body}) // receiveLoop notices a broken connection
	}()
	return nil
}

// signer answers one host's requests for certificates.
type signer struct {
	role  platform.Signer // holds the CA key, which is never sent to the host
	view  *runner.View
	asked int
}

// handle answers a worker's certificate request. A host may make one request for each certificate that its roles need.
// If the signing role refuses, the host's step fails.
func (s *signer) handle(body []byte) (response, error) {
	if s == nil {
		return nil, protocolError("an unexpected request for a certificate")
	}
	var request runner.SigningRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, protocolError("a malformed request for a certificate")
	}
	if size := len(request.Purpose) + len(request.Request); size > wire.MaxSign {
		return nil, protocolError("a request for a certificate of %d bytes", size)
	}
	if s.asked++; s.asked > len(s.view.Host.Certificates()) {
		return nil, protocolError("more than %d requests for certificates", s.asked-1)
	}
	return func() ([]byte, error) { return s.role.Sign(context.Background(), s.view, request) }, nil
}

// addSigner records which role signs a host's certificates, if the run may need any.
func (p *Plan) addSigner(m *member, role string, full runner.Role) {
	if s, ok := full.(platform.Signer); ok && !p.options.Check && p.signs[m.host.Name] {
		p.signers[m.host.Name] = &signer{role: s, view: p.fleet.roleView(m, role)}
	}
}

// stripControllerKeys returns a role's settings without the options that must stay on the controller, such as the CA
// key.
func stripControllerKeys(role runner.Role, section *yaml.Node) *yaml.Node {
	if s, ok := role.(platform.Signer); ok {
		return yamlnode.Without(section, s.Kept()...)
	}
	return section
}

const (
	// reachTimeout is how long a new connection may take. The host rolls back unconfirmed firewall rules after a minute.
	reachTimeout = 40 * time.Second
	// maxReachRequests is how often per run a host may request a new connection.
	maxReachRequests = 20
)

// reachHandler opens a new connection to a host at the host's request.
type reachHandler struct {
	open  func(ctx context.Context) (Stream, error) // nil: the worker is in this process
	asked int
}

// handle answers a worker's request to test a new connection to its host.
func (r *reachHandler) handle([]byte) (response, error) {
	if r.asked++; r.asked > maxReachRequests {
		return nil, protocolError("more than %d requests for a new connection", maxReachRequests)
	}
	if r.open == nil {
		return respondNoOtherHost, nil
	}
	return r.probeConnection, nil
}

// probeConnection starts a worker and closes it at once, before it takes any lock.
func (r *reachHandler) probeConnection() ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), reachTimeout)
	defer cancel()
	stream, err := r.open(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Close()
	return nil, nil
}

// callForBody sends a request that is no part of a play, and returns the body of the reply. A failure does not take the
// host out of the run.
func (r *run) callForBody(ctx context.Context, host string, request wire.Request) ([]byte, error) {
	links := r.activeLinks([]string{host})
	if len(links) == 0 {
		return nil, fmt.Errorf("%s has left the run", host)
	}
	reply, err := links[0].call(ctx, request)
	switch {
	case err != nil:
		return nil, err
	case reply.Done == nil:
		return nil, wire.ErrFrame
	case reply.Done.Failure != nil:
		return nil, &workerFailure{reply.Done.Failure}
	}
	return reply.Body, nil
}
