// Package consult lets a step ask the other hosts of its cluster for what only they can see. The controller asks them
// whatever the tags and --limit select, since the step affects them anyway. A role answers with runner.Answering.
package consult

import (
	"context"
	"encoding/json"
	"errors"
)

// Query names a question whose answer is a T. Declare it as a constant.
type Query[T any] string

// Answer is what one host has answered.
type Answer[T any] struct {
	Host  string `json:"host"`
	Value T      `json:"value,omitzero"`
	// Unknown says why the host gave no value, or only a part of it.
	Unknown string `json:"unknown,omitempty"`
	// Foreign is set if the host belongs to another cluster.
	Foreign bool `json:"foreign,omitempty"`
}

// Request is a query on its way to the controller.
type Request struct {
	Name  string          `json:"name"`
	Input json.RawMessage `json:"input,omitempty"`
}

// Controller sends a request, and returns a list of Answer as JSON.
type Controller func(ctx context.Context, request Request) ([]byte, error)

// Fake returns a controller for a test.
func Fake[T any](answer func(context.Context, Request) ([]Answer[T], error)) Controller {
	return func(ctx context.Context, request Request) ([]byte, error) {
		answers, err := answer(ctx, request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(answers)
	}
}

// Ask returns the answers of the hosts that know the query, in inventory order. It fails with --local.
func (q Query[T]) Ask(ctx context.Context, c Controller) ([]Answer[T], error) {
	return q.Send(ctx, c, nil)
}

// Send is Ask for a query that the controller answers itself, from an input.
func (q Query[T]) Send(ctx context.Context, c Controller, input json.RawMessage) (answers []Answer[T], _ error) {
	if c == nil { // a gate would take the lack of answers for a lack of objections
		return nil, errors.New("cannot query the other hosts without a controller")
	}
	body, err := c(ctx, Request{Name: string(q), Input: input})
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(body, &answers); err != nil {
		return nil, err
	}
	return answers, nil
}
