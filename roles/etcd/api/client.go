// Package api is a client of etcd's v3 API, as JSON over HTTP (its gRPC gateway).
// The role etcd uses it, and the roles that keep something in etcd.
package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	// CallDeadline is longer than an election.
	CallDeadline = 5 * time.Second
	// ShortDeadline is for questions to all members, of which some may be gone.
	ShortDeadline = 2 * time.Second
)

// Sender sends a request. Reader.Get is enough for calls that only read; the
// others need Host.Send.
type Sender func(ctx context.Context, r modules.Request) (*modules.Response, error)

// Client asks the endpoints in their order until one answers.
type Client struct {
	Send      Sender
	Endpoints []runner.Address
	Deadline  time.Duration // for each endpoint; 0 is CallDeadline
}

// New returns a client of the endpoints that are known.
func New(send Sender, endpoints ...runner.Address) Client {
	return Client{Send: send, Endpoints: slices.DeleteFunc(slices.Clone(endpoints), func(a runner.Address) bool { return !a.IsValid() })}
}

// header is part of every answer.
type header struct {
	ClusterID uint64 `json:"cluster_id,string"`
	MemberID  uint64 `json:"member_id,string"`
	Revision  int64  `json:"revision,string"`
}

// call goes on to the next endpoint when one does not answer or has no quorum,
// but not when etcd refused the call itself: the next would refuse it too.
func (c Client) call(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	if len(c.Endpoints) == 0 {
		return errors.New("no etcd member to ask")
	}
	var all []error
	for _, endpoint := range c.Endpoints {
		err := c.post(ctx, endpoint, path, body, out)
		var refusal *Refusal
		if err == nil || errors.As(err, &refusal) && !refusal.Elsewhere() {
			return err
		}
		all = append(all, fmt.Errorf("%s: %w", endpoint, err))
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(all...)
}

func (c Client) post(ctx context.Context, endpoint runner.Address, path string, body []byte, out any) error {
	response, err := c.Send(ctx, modules.Request{
		Method: "POST", URL: endpoint.URL(path), Body: body, Deadline: cmp.Or(c.Deadline, CallDeadline),
		Header: map[string]string{"Content-Type": "application/json"}, TLS: pki.TLS(endpoint),
	})
	if err != nil {
		return err
	}
	if response.Status != statusOK {
		return refusal(response)
	}
	if err := json.Unmarshal(response.Body, out); err != nil {
		return fmt.Errorf("answer of etcd: %w", err)
	}
	return nil
}

// Published is what the role etcd tells other hosts: where its member is found.
type Published struct {
	Client  runner.Address
	Peer    runner.Address // for the other members
	DataDir string

	// Programs read these through package published.
	Name, ClientURL, PeerURL string
}

// PublishedBy returns what a host publishes, and whether it is in the group etcd.
func PublishedBy(p runner.Peer) (Published, bool) { return runner.Published[Published](p, "etcd") }

// Of returns a client of all members that the inventory has.
func Of(v *runner.View, send Sender) Client {
	var endpoints []runner.Address
	for _, p := range v.Group("etcd") {
		member, _ := PublishedBy(p)
		endpoints = append(endpoints, member.Client)
	}
	return New(send, endpoints...)
}

// Ctl is how an operator calls etcd's own tool, as root on the host of any member.
func Ctl(member runner.Address) string {
	if member.Scheme != "https" {
		if member.Port() == 2379 { // where it asks by itself
			return "etcdctl"
		}
		return fmt.Sprintf("etcdctl --endpoints=http://127.0.0.1:%d", member.Port())
	}
	own := pki.TLS(member)
	return fmt.Sprintf("etcdctl --endpoints=https://127.0.0.1:%d --cacert=%s --cert=%s --key=%s", member.Port(), own.Authority, own.Certificate, own.Key)
}

// AnswerWithin is how long etcd may take to answer while a service that needs it is
// running.
const AnswerWithin = 15 * time.Second

// Known asks etcd a question before a run changes anything, and reports whether there
// was an answer. If the unit does not run, there may be none yet: the role asks again
// later, and then does not go on without an answer.
func Known(ctx context.Context, t *runner.Target, what, unit string, ask func(ctx context.Context, now modules.Reader) error) (bool, error) {
	now, _ := modules.Now(t.Reader) // the reader of check mode does not ask a slow service twice
	for end := time.Now().Add(AnswerWithin); ; {
		err := ask(ctx, now)
		if err == nil {
			return true, nil
		}
		u, unitErr := t.Unit(ctx, unit)
		if ctx.Err() == nil && (unitErr != nil || !u.Running() || u.SubState == "auto-restart" || time.Now().After(end)) {
			t.Skip(ctx, what, "not known before etcd runs: "+errors.Join(err, unitErr).Error())
			return false, nil
		}
		if err := modules.Pause(ctx, 500*time.Millisecond); err != nil {
			return false, err
		}
	}
}
