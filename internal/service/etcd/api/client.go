// Package api is a client for etcd's v3 API, using JSON over HTTP (the gRPC gateway). It is used by the role etcd and
// by roles that store data in etcd.
package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	// CallDeadline is the default request timeout. It is longer than an election.
	CallDeadline = 5 * time.Second
	// ShortDeadline is the timeout for queries to all members, some of which may be down.
	ShortDeadline = 2 * time.Second
)

// Sender sends a request. Reader.Get is enough for calls that only read; the
// others need Host.Send.
type Sender func(ctx context.Context, r modules.Request) (*modules.Response, error)

// Client tries its endpoints in order until one responds.
type Client struct {
	Send      Sender
	Endpoints []runner.Address
	Deadline  time.Duration // for each endpoint; 0 is CallDeadline
}

// New returns a client for the endpoints, skipping invalid ones.
func New(send Sender, endpoints ...runner.Address) Client {
	return Client{Send: send, Endpoints: slices.DeleteFunc(slices.Clone(endpoints),
		func(a runner.Address) bool { return !a.IsValid() })}
}

// header is part of every response.
type header struct {
	ClusterID uint64 `json:"cluster_id,string"`
	MemberID  uint64 `json:"member_id,string"`
	Revision  int64  `json:"revision,string"`
}

// callAPI sends a request, and tries the next endpoint if one does not respond or has no quorum. It does not retry a
// request that etcd rejects for another reason, since the next member would reject it too.
func (c Client) callAPI(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	if len(c.Endpoints) == 0 {
		return errors.New("no etcd member to query")
	}
	var all []error
	for _, endpoint := range c.Endpoints {
		err := c.postJSON(ctx, endpoint, path, body, out)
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

func (c Client) postJSON(ctx context.Context, endpoint runner.Address, path string, body []byte, out any) error {
	response, err := c.Send(ctx, modules.Request{
		Method: "POST", URL: endpoint.URL(path), Body: body, Deadline: cmp.Or(c.Deadline, CallDeadline),
		Header: map[string]string{"Content-Type": "application/json"}, TLS: pki.TLS(endpoint),
	})
	if err != nil {
		return err
	}
	if response.Status != statusOK {
		return parseRefusal(response)
	}
	if err := json.Unmarshal(response.Body, out); err != nil {
		return fmt.Errorf("cannot parse etcd's response: %w", err)
	}
	return nil
}

// Published is the data that the role etcd shares with other hosts: its member's addresses.
type Published struct {
	Client  runner.Address
	Peer    runner.Address // for the other members
	DataDir string
}

// PublishedBy returns the etcd settings that a host publishes to other hosts, and whether the host is in the group
// etcd.
func PublishedBy(p runner.Peer) (Published, bool) { return runner.Published[Published](p, "etcd") }

// Of returns a client for all members in the inventory.
func Of(v *runner.View, send Sender) Client {
	var endpoints []runner.Address
	for _, p := range v.Group("etcd") {
		member, _ := PublishedBy(p)
		endpoints = append(endpoints, member.Client)
	}
	return New(send, endpoints...)
}

// Ctl returns the etcdctl command line for an operator, to be run as root on any member's host.
func Ctl(member runner.Address) string {
	if member.Scheme != "https" {
		if member.Port() == 2379 { // etcdctl's default
			return "etcdctl"
		}
		return fmt.Sprintf("etcdctl --endpoints=http://127.0.0.1:%d", member.Port())
	}
	own := pki.TLS(member)
	return fmt.Sprintf("etcdctl --endpoints=https://127.0.0.1:%d --cacert=%s --cert=%s --key=%s", member.Port(),
		own.Authority, own.Certificate, own.Key)
}

// AnswerWithin is how long etcd may take to respond while a service that needs it is running.
const AnswerWithin = 15 * time.Second

// Known runs the etcd query ask for a preflight check, and reports whether the query succeeded. It retries for a while
// if the systemd unit is running.
func Known(ctx context.Context, t *runner.Target, what, unit string, ask func(ctx context.Context,
	now modules.Reader) error) (bool, error) {
	// Bounded: one request to etcd.
	now, _ := checkmode.Now(t.Reader) // check mode's reader does not retry a slow service
	for end := time.Now().Add(AnswerWithin); ; {
		err := ask(ctx, now)
		if err == nil {
			return true, nil
		}
		u, unitErr := t.Unit(ctx, unit)
		if ctx.Err() == nil && (unitErr != nil || !u.Running() || u.SubState == "auto-restart" || time.Now().After(end)) {
			// This is not an error, because the query is repeated later in the run.
			t.Skip(ctx, what, "not known before etcd runs: "+errors.Join(err, unitErr).Error())
			return false, nil
		}
		if err := modules.Pause(ctx, 500*time.Millisecond); err != nil {
			return false, err
		}
	}
}

// The HTTP statuses that matter here.
const (
	statusOK          = 200
	statusTooMany     = 429
	statusUnavailable = 503
	statusTimeout     = 504
)

// Refusal is an error response from etcd.
type Refusal struct {
	Status  int
	Message string
}

func (e *Refusal) Error() string { return e.Message }

func parseRefusal(response *modules.Response) error {
	var answer struct{ Error, Message string }
	_ = json.Unmarshal(response.Body, &answer) // without a JSON body, report the status code
	return &Refusal{
		Status:  response.Status,
		Message: cmp.Or(answer.Error, answer.Message, fmt.Sprintf("status %d", response.Status)),
	}
}

// Elsewhere reports whether the call may succeed on another member.
func (e *Refusal) Elsewhere() bool {
	if slices.Contains([]int{statusUnavailable, statusTimeout, statusTooMany}, e.Status) {
		return true
	}
	return slices.ContainsFunc([]string{"no leader", "timed out", "not supported for learner", "leader changed"},
		func(reason string) bool {
			return strings.Contains(e.Message, reason)
		})
}

// notPromoted is the error text that etcd returns in two cases: the learner is not in sync yet, or an earlier call has
// already promoted it.
const notPromoted = "can only promote a learner member"

// NotPromoted reports whether etcd rejected a promotion for a transient reason.
func (e *Refusal) NotPromoted() bool { return strings.Contains(e.Message, notPromoted) }

// Timing holds the Raft heartbeat interval and election timeout, in milliseconds.
type Timing struct {
	HeartbeatInterval int `json:",omitempty"`
	ElectionTimeout   int `json:",omitempty"`
}

// TimingOf returns a member's Raft timing. Members publish their timing only if they span several sites.
func TimingOf(p runner.Peer) Timing {
	timing, _ := runner.Published[Timing](p, "etcd")
	return timing
}

// Status is the status that a member reports.
type Status struct {
	ClusterID uint64
	MemberID  uint64
	Version   string
	Leader    uint64 // 0 if it has no leader
	Index     uint64 // the last entry in its log
	Applied   uint64 // the last entry that it has applied
	Size      int64  // of the database, in bytes
	Errors    []string
}

// Leads reports whether the member is the leader.
func (s Status) Leads() bool { return s.Leader != 0 && s.Leader == s.MemberID }

// Status returns the status of the first endpoint that responds.
func (c Client) Status(ctx context.Context) (Status, error) {
	var answer struct {
		Header  header
		Version string
		Leader  uint64 `json:"leader,string"`
		Index   uint64 `json:"raftIndex,string"`
		Applied uint64 `json:"raftAppliedIndex,string"`
		Size    int64  `json:"dbSize,string"`
		Errors  []string
	}
	err := c.callAPI(ctx, "/v3/maintenance/status", struct{}{}, &answer)
	return Status{
		ClusterID: answer.Header.ClusterID, MemberID: answer.Header.MemberID, Version: answer.Version,
		Leader: answer.Leader, Index: answer.Index, Applied: answer.Applied, Size: answer.Size, Errors: answer.Errors,
	}, err
}

// TransferLeadership makes another member the leader. The endpoint must be the current leader.
func (c Client) TransferLeadership(ctx context.Context, to uint64) error {
	in := struct {
		Target uint64 `json:"targetID,string"`
	}{to}
	return c.callAPI(ctx, "/v3/maintenance/transfer-leadership", in, &struct{}{})
}

// Health returns nil if any endpoint serves linearizable reads, and otherwise the last endpoint's error.
func (c Client) Health(ctx context.Context) error {
	err := errors.New("no etcd member to query")
	for _, endpoint := range c.Endpoints {
		if err = c.checkHealth(ctx, endpoint); err == nil {
			return nil
		}
	}
	return err
}

func (c Client) checkHealth(ctx context.Context, endpoint runner.Address) error {
	// A full etcd has its quorum, and serves reads. Status reports the alarm.
	response, err := c.getPage(ctx, endpoint, "/health?exclude=NOSPACE")
	if err != nil {
		return err
	}
	var answer struct{ Health, Reason string }
	if err := json.Unmarshal(response.Body, &answer); err != nil {
		return fmt.Errorf("status %d", response.Status)
	}
	if response.Status != statusOK || answer.Health != "true" {
		return fmt.Errorf("unhealthy %s", answer.Reason)
	}
	return nil
}

func (c Client) getPage(ctx context.Context, endpoint runner.Address, path string) (*modules.Response, error) {
	return c.Send(ctx,
		modules.Request{URL: endpoint.URL(path), Deadline: cmp.Or(c.Deadline, CallDeadline), TLS: pki.TLS(endpoint)})
}
