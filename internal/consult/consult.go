// Package consult carries a step's requests to the controller. Most have a read-only action run on the other hosts of
// the cluster, for what only they can see. The controller asks them whatever the tags and --limit select, since the
// step affects them anyway. Only a SlotRequest changes anything.
package consult

import (
	"context"
	"errors"
	"slices"
)

// Kind is the kind of the worker's request. Its body is a Request, and that of the response a list of Answer.
const Kind = "consult"

// Answer is the result of the action on one host.
type Answer struct {
	Host    string            `json:"host"`
	Facts   map[string]string `json:"facts,omitempty"`
	Refusal string            `json:"refusal,omitempty"`
	Unknown string            `json:"unknown,omitempty"` // why the host gave no result
	Foreign bool              `json:"foreign,omitempty"` // the host belongs to another cluster
	Reload  ReloadState       `json:"reload,omitempty"`  // for a ReloadRequest
}

// Request has exactly one of its fields set.
type Request struct {
	Action string         `json:"action,omitempty"` // a read-only action
	Slots  *SlotRequest   `json:"slots,omitempty"`
	Reload *ReloadRequest `json:"reload,omitempty"`
}

// Controller sends a request, and returns the answers.
type Controller func(ctx context.Context, request Request) ([]Answer, error)

type controllerKey struct{}

// WithController returns a context for FromContext. The worker calls it.
func WithController(ctx context.Context, c Controller) context.Context {
	return context.WithValue(ctx, controllerKey{}, c)
}

// FromContext returns the controller, or nil, for code that has no runner.Observer and can do without answers:
// apt.Packages and progress gauges. A gate uses Observer.Controller.
func FromContext(ctx context.Context) Controller {
	c, _ := ctx.Value(controllerKey{}).(Controller)
	return c
}

// Send fails if c is nil, since a gate would take the lack of answers for a lack of objections.
func (c Controller) Send(ctx context.Context, request Request) ([]Answer, error) {
	if c == nil {
		return nil, errors.New("cannot query the other hosts without a controller")
	}
	return c(ctx, request)
}

// Hosts returns the answers of the hosts that have the action, in inventory order.
func (c Controller) Hosts(ctx context.Context, action string) ([]Answer, error) {
	return c.Send(ctx, Request{Action: action})
}

// Each returns an answer for each of these hosts. A host whose answer is missing counts as one that has failed.
func (c Controller) Each(ctx context.Context, action string, hosts []string) (each []Answer, err error) {
	answers, err := c.Hosts(ctx, action)
	if err != nil {
		return nil, err
	}
	for _, host := range hosts {
		answer := Answer{Host: host, Unknown: "it gave no answer"}
		if i := slices.IndexFunc(answers, func(a Answer) bool { return a.Host == host }); i >= 0 {
			answer = answers[i]
		}
		each = append(each, answer)
	}
	return each, nil
}
