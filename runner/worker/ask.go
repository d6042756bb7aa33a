package worker

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// answers are those of the controller to what a step asks it for.
type answers chan wire.Request

// take keeps a request if it is an answer, and reports whether it is one.
func (a answers) take(r wire.Request) bool {
	if r.Answer == nil {
		return false
	}
	a.forget()
	a <- r
	return true
}

// forget drops an answer that came too late for its question.
func (a answers) forget() {
	select {
	case <-a:
	default:
	}
}

// ask sends a question to the controller and waits for the answer. Steps run one after the other, so there is one
// question at a time. inside is the error where the controller runs on this host and reaches no other.
func (s *session) ask(ctx context.Context, kind string, body []byte, inside error) ([]byte, error) {
	s.answers.forget()
	s.box.send(wire.Reply{Ask: kind, Body: body})
	for {
		select {
		case r := <-s.answers:
			switch {
			case r.Answer.Kind != kind:
				continue
			case r.Answer.Inside:
				return nil, inside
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
}

// sign asks for a certificate.
func (s *session) sign(ctx context.Context, request runner.SigningRequest) ([]byte, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	return s.ask(ctx, wire.AskSign, body, runner.ErrUnsigned)
}

// reach asks the controller to connect to this host anew.
func (s *session) reach(ctx context.Context) error {
	_, err := s.ask(ctx, wire.AskReach, nil, runner.ErrNobodyOutside)
	return err
}

// hold asks for an action of the hosts that can hold clients.
func (s *session) hold(ctx context.Context, action string) error {
	_, err := s.ask(ctx, wire.AskHold, []byte(action), runner.ErrNobodyHolds)
	return err
}

// fetch asks for a file that another host has offered.
func (s *session) fetch(ctx context.Context, host string, number int) ([]byte, error) {
	body, err := json.Marshal(wire.Relay{Host: host, Number: number})
	if err != nil {
		return nil, err
	}
	return s.ask(ctx, wire.AskRelay, body, runner.ErrNoRelay)
}

// relay answers with a file that this host has offered. Other hosts cannot name any other.
func (s *session) relay(ctx context.Context, number int) wire.Reply {
	var body []byte
	err := errors.New("it has not offered that file")
	if number >= 0 && number < len(s.engine.Offered) {
		body, err = s.worker.Host.ReadFile(ctx, s.engine.Offered[number], runner.MostRelayed)
	}
	return wire.Reply{Done: &wire.Done{Failure: s.engine.Failure(err)}, Body: body}
}
