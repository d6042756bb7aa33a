package control

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// errInside is the answer where the controller runs on the host that asks, and reaches no other.
var errInside = errors.New("the run has no other host")

// response is the work for an answer. It may take long.
type response func() (body []byte, err error)

// responder takes a question of one kind. Its error means that no worker would ask it.
type responder func(body []byte) (response, error)

// responders are what a host may ask for, by kind.
type responders map[string]responder

func inside() ([]byte, error) { return nil, errInside }

// answer begins to answer a question. What the host sends is read meanwhile.
func (l *link) answer(kind string, body []byte) error {
	take, known := l.responders[kind]
	if !known {
		return foreign("a request for %.20q", kind)
	}
	respond, err := take(body)
	if err != nil {
		return err
	}
	go func() {
		body, err := respond()
		answer := wire.Answer{Kind: kind, Inside: errors.Is(err, errInside)}
		if err != nil {
			answer.Failed = err.Error()
		}
		_ = l.send(wire.Request{Answer: &answer, Body: body}) // a broken connection ends listen
	}()
	return nil
}

// signer answers one host's requests for certificates.
type signer struct {
	role  runner.Signer // with the authority's key, which the host does not get
	view  *runner.View
	asked int
}

// take is the responder for certificates. A host may ask once for each that its roles claim. What the role refuses
// makes the host's step fail.
func (s *signer) take(body []byte) (response, error) {
	if s == nil {
		return nil, foreign("a request for a certificate")
	}
	var request runner.SigningRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, foreign("a request for a certificate that cannot be read")
	}
	if size := len(request.Purpose) + len(request.Request); size > wire.MaxSign {
		return nil, foreign("a request for a certificate of %d bytes", size)
	}
	if s.asked++; s.asked > len(s.view.Host.Certificates()) {
		return nil, foreign("more than %d requests for certificates", s.asked-1)
	}
	return func() ([]byte, error) { return s.role.Sign(context.Background(), s.view, request) }, nil
}

// takeSigner keeps the role that signs for a host, if the run may need certificates.
func (p *Plan) takeSigner(m *member, role string, full runner.Role) {
	if s, ok := full.(runner.Signer); ok && !p.options.Check && p.signs[m.host.Name] {
		p.signers[m.host.Name] = &signer{role: s, view: p.fleet.view(m, role)}
	}
}

// leaving returns a section without the keys that never leave the controller.
func leaving(role runner.Role, section *yaml.Node) *yaml.Node {
	if s, ok := role.(runner.Signer); ok {
		return config.Without(section, s.Kept()...)
	}
	return section
}

const (
	// reaching is how long a new connection may take. The host takes its rules back
	// after a minute.
	reaching = 40 * time.Second
	// mostReaching is how often a host may ask for one, per run.
	mostReaching = 20
)

// reacher connects to a host anew when the host asks for it.
type reacher struct {
	open  func(ctx context.Context) (Stream, error) // nil: the worker is in this process
	asked int
}

// take is the responder for new connections.
func (r *reacher) take([]byte) (response, error) {
	if r.asked++; r.asked > mostReaching {
		return nil, foreign("more than %d requests for a new connection", mostReaching)
	}
	if r.open == nil {
		return inside, nil
	}
	return r.reach, nil
}

// reach starts a worker and ends it at once. It has taken no lock yet.
func (r *reacher) reach() ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), reaching)
	defer cancel()
	stream, err := r.open(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Close()
	return nil, nil
}
