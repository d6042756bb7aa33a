package aws

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// These limit the wait for a region while another one can take its place. A command that assumes a role, lists the
// instances and reads both stores of secrets loses 4 + 15 + 3 + 3 seconds to a silent region.
const (
	roleTimeout = 4 * time.Second
	// ListTimeout is for one page of instances.
	ListTimeout   = attemptTimeout
	secretTimeout = 10 * time.Second
	// suspectTimeout is for a secret in a region where another service has failed.
	suspectTimeout = 3 * time.Second
	// announceAfter is how long a call may take before the user is told of it.
	announceAfter = 2 * time.Second
)

// IsOutage reports whether an error is a failure of AWS or the network, and not a mistake that the user can correct.
func IsOutage(err error) bool {
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		return refusal.Passing()
	}
	_, isUnanswered := errors.AsType[*Unanswered](err)
	return isUnanswered
}

// isSDKOutage is IsOutage for a call that the SDK has made.
func isSDKOutage(err error) bool {
	if _, isUnsent := errors.AsType[*smithyhttp.RequestSendError](err); isUnsent {
		return true
	}
	response, ok := errors.AsType[*smithyhttp.ResponseError](err)
	return ok && response.HTTPStatusCode() >= http.StatusInternalServerError
}

// Outages remembers the services that have failed in each region, so that a command waits for each only once. The zero
// value is ready, and is safe for concurrent use.
type Outages struct {
	// Note is told what a command is waiting for, and Warn that it uses another region. Either may be nil.
	Note, Warn func(text string)

	mu       sync.Mutex
	failures map[endpoint]error
	reported []string
}

type endpoint struct {
	service Service
	region  string
}

// Add records that a service has failed in a region.
func (o *Outages) Add(service Service, region string, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.failures == nil {
		o.failures = map[endpoint]error{}
	}
	o.failures[endpoint{service, region}] = err
}

func (o *Outages) findFailure(service Service, region string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failures[endpoint{service, region}]
}

func (o *Outages) hasFailureIn(region string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for at := range o.failures {
		if at.region == region {
			return true
		}
	}
	return false
}

func (o *Outages) reportOnce(report func(string), text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if report != nil && !slices.Contains(o.reported, text) {
		o.reported = append(o.reported, text)
		report(text)
	}
}

// announceWait tells the user of a call, unless it is stopped soon.
func (o *Outages) announceWait(call Call) (stop func() bool) {
	call.Resource = ""
	return time.AfterFunc(announceAfter, func() { o.reportOnce(o.Note, "waiting for AWS: "+call.String()) }).Stop
}

// WithPatience returns a session that gives up on a call which has only met failures or silence for some time. A
// throttled call goes on, since its region is alive.
func (s *Session) WithPatience(patience time.Duration) *Session {
	limited := *s
	limited.patience = patience
	return &limited
}

// limitCall returns a context that ends with the session's patience, unless that is renewed.
func (s *Session) limitCall(ctx context.Context) (limited context.Context, renew, release func()) {
	if s.patience == 0 {
		return ctx, func() {}, func() {}
	}
	limited, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(s.patience, func() { cancel(fmt.Errorf("timed out after %s", s.patience)) })
	return limited, func() { timer.Reset(s.patience) }, func() { timer.Stop(); cancel(nil) }
}

// withFirst returns the regions, beginning with one that need not be among them.
func withFirst(first string, regions []string) []string {
	isUseless := func(region string) bool { return region == first || partitionOf(region) != partitionOf(first) }
	return append([]string{first}, slices.DeleteFunc(slices.Clone(regions), isUseless)...)
}
