package worker

import (
	"context"
	"encoding/json"
	"errors"
	"sync"

	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// answers hands each of the controller's answers to the request that waits for it.
type answers struct {
	mu      sync.Mutex
	last    int64
	waiting map[int64]chan wire.Request
}

// expect numbers a request. Once forget has been called, its answer is dropped.
func (a *answers) expect() (number int64, answer chan wire.Request, forget func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting == nil {
		a.waiting = map[int64]chan wire.Request{}
	}
	a.last++
	number, answer = a.last, make(chan wire.Request, 1)
	a.waiting[number] = answer
	return number, answer, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.waiting, number)
	}
}

// accept reports whether r is an answer of the controller, and passes it on.
func (a *answers) accept(r wire.Request) bool {
	if r.Answer == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if answer, isAwaited := a.waiting[r.Answer.Number]; isAwaited {
		answer <- r
		delete(a.waiting, r.Answer.Number)
	}
	return true
}

// askController sends a request to the controller and waits for the answer. It returns errLocal if the controller runs
// on this host and cannot reach others.
func (s *session) askController(ctx context.Context, kind string, body []byte, errLocal error) ([]byte, error) {
	number, answer, forget := s.answers.expect()
	defer forget()
	s.box.send(wire.Reply{Ask: kind, Number: number, Body: body})
	select {
	case r := <-answer:
		switch {
		case r.Answer.Inside:
			return nil, errLocal
		case r.Answer.Failed != "":
			return nil, errors.New(r.Answer.Failed)
		}
		return r.Body, nil
	case <-s.box.gone:
		return nil, errGone
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (s *session) requestCertificate(ctx context.Context, request runner.SigningRequest) ([]byte, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	return s.askController(ctx, wire.AskSign, body, platform.ErrUnsigned)
}

// requestReach asks the controller to open a new connection to this host.
func (s *session) requestReach(ctx context.Context) error {
	_, err := s.askController(ctx, wire.AskReach, nil, platform.ErrNobodyOutside)
	return err
}

// requestHold requests an action on the cluster's poolers.
func (s *session) requestHold(ctx context.Context, action string) error {
	_, err := s.askController(ctx, wire.AskHold, []byte(action), platform.ErrNobodyHolds)
	return err
}

// requestConsultation is the worker's consult.Controller.
func (s *session) requestConsultation(ctx context.Context, r consult.Request) ([]byte, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	return s.askController(ctx, wire.AskConsult, body, errNoOtherHost)
}

// newBundleClient returns the access to the host's bundle of packages, or nil if it has none.
func (s *session) newBundleClient() *bundle.Client {
	if s.setup.Bundle == nil {
		return nil
	}
	return &bundle.Client{
		Setup:  *s.setup.Bundle,
		System: bundle.System{OS: s.facts.OS, Codename: s.facts.Codename, Architecture: s.facts.Arch},
		Ask: func(ctx context.Context, kind string, body []byte) ([]byte, error) {
			return s.askController(ctx, kind, body, errNoOtherHost)
		},
	}
}

// fetchFile requests a file that a host has offered.
func (s *session) fetchFile(ctx context.Context, host string, number int) ([]byte, error) {
	if host == s.setup.Host { // a worker cannot serve a request during its own step
		body, err := s.readOfferedFile(ctx, number)
		if err != nil {
			return nil, err
		}
		return s.askController(ctx, wire.AskEcho, body, platform.ErrNoRelay)
	}
	body, err := json.Marshal(wire.Relay{Host: host, Number: number})
	if err != nil {
		return nil, err
	}
	return s.askController(ctx, wire.AskRelay, body, platform.ErrNoRelay)
}

// serveOfferedFile replies with a file that this host has offered. Other hosts cannot request any other file.
func (s *session) serveOfferedFile(ctx context.Context, number int) wire.Reply {
	body, err := s.readOfferedFile(ctx, number)
	return wire.Reply{Done: &wire.Done{Failure: s.engine.Failure(err)}, Body: body}
}

func (s *session) readOfferedFile(ctx context.Context, number int) ([]byte, error) {
	if number < 0 || number >= len(s.engine.Offered) {
		return nil, errors.New("the host has not offered that file")
	}
	return s.worker.Host.ReadFile(ctx, s.engine.Offered[number], platform.MostRelayed)
}
