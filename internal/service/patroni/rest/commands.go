package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
)

// User is the user name for the REST API's basic authentication.
const User = "patroni"

// RestartDeadline allows for PostgreSQL's shutdown, including its checkpoint, and its startup.
const RestartDeadline = 5 * time.Minute

// A new password takes effect in Patroni's first HA loop after the reload, which is at most 20 s later.
const (
	passwordTimeout = 25 * time.Second
	passwordPause   = 500 * time.Millisecond
)

// Patroni returns 412 if a switchover is temporarily impossible: the candidate lags or is not synchronous yet. The
// request is then retried.
const (
	switchoverTries = 5
	switchoverPause = 3 * time.Second
	// Patroni responds once there is a new leader, or after this long.
	switchoverDeadline = 90 * time.Second
)

// Patroni rejects a request while it is busy with another operation, such as starting the server after an upgrade. The
// request is then retried.
const (
	busyTimeout = 50 * time.Second
	busyPause   = time.Second
)

// Refusal is the error for a request that Patroni rejected.
type Refusal struct {
	What   string // the requested operation
	Status int
	Said   string
}

func (e *Refusal) Error() string {
	if e.Status == statusConflict && e.Said == "" {
		return e.What + ": Patroni could not write to etcd, which may have no quorum (409)"
	}
	if e.Said == "" {
		return fmt.Sprintf("%s: Patroni returned %d", e.What, e.Status)
	}
	return fmt.Sprintf("%s: Patroni returned %d: %s", e.What, e.Status, e.Said)
}

// Undecided reports whether a restart may still succeed: Patroni stopped waiting for the server, or will retry in its
// next HA loop.
func (e *Refusal) Undecided() bool {
	return e.Status == statusUnavailable && (e.Said == "restart failed" || e.Said == "postgres is still starting")
}

// isBusy reports whether Patroni rejected the request because another operation is in progress.
func (e *Refusal) isBusy() bool {
	return e.Status == statusUnavailable && strings.HasSuffix(e.Said, "already in progress")
}

// newRefusal returns the error for a request that Patroni rejected. It omits an HTML body, which adds nothing to the
// status code.
func newRefusal(what string, response *modules.Response) *Refusal {
	body := strings.TrimSpace(string(response.Body))
	if strings.HasPrefix(body, "<") {
		body = ""
	}
	return &Refusal{What: what, Status: response.Status, Said: body}
}

// Restart restarts PostgreSQL. The member keeps the leader's key meanwhile, so
// there is no failover.
//
// Bounded: it only repeats a rejected request. The caller watches the restart itself.
func (a API) Restart(ctx context.Context, h modules.Host) error {
	return poll.Retry(ctx, modules.Pause, busyPause, busyTimeout, func() (bool, error) {
		err := a.postCommand(ctx, h, "restarting PostgreSQL", "/restart", map[string]any{})
		refused, isRefused := errors.AsType[*Refusal](err)
		return isRefused && refused.isBusy(), err
	})
}

// Reinitialize replaces the member's data with a copy of the leader's. It does not wait for the copy.
func (a API) Reinitialize(ctx context.Context, h modules.Host) error {
	return a.postCommand(ctx, h, "reinitializing "+a.Member, "/reinitialize", map[string]any{"force": true})
}

// Failover makes a member the leader of a cluster that has no leader, even if the member may lack commits.
func (a API) Failover(ctx context.Context, h modules.Host, candidate string) error {
	return a.postCommand(ctx, h, "failover to "+candidate, "/failover", map[string]string{"candidate": candidate})
}

func (a API) postCommand(ctx context.Context, h modules.Host, what, path string, body any) error {
	response, err := a.sendRequest(ctx, h, "POST", path, body, RestartDeadline)
	if err != nil || slices.Contains([]int{statusOK, statusAccepted}, response.Status) {
		return err
	}
	return newRefusal(what, response)
}

// Switchover makes one of the candidates the leader. It can be sent to any member. Pass either a single candidate or
// every replica that Patroni could choose.
//
// Bounded: it only repeats a rejected request. The caller watches the shutdown and the promotion.
func (a API) Switchover(ctx context.Context, h modules.Host, leader string, candidates []string) error {
	body := map[string]string{"leader": leader}
	what := fmt.Sprintf("switchover from %s to %s", leader, strings.Join(candidates, " or "))
	var response *modules.Response
	var isPending bool
	for try := range switchoverTries {
		// With several candidates, the first request lets Patroni choose. Patroni may reject that request because one replica
		// is unfit, so the retries name each candidate in turn.
		if try > 0 || len(candidates) == 1 {
			body["candidate"] = candidates[max(0, try-1)%len(candidates)]
		}
		var err error
		if response, err = a.sendRequest(ctx, h, "POST", "/switchover", body, switchoverDeadline); err != nil {
			return err
		}
		if response.Status == statusOK {
			return nil
		}
		// Regardless of the response, the switchover succeeded if a candidate is now the leader.
		if a.hasLeaderAmong(ctx, h, candidates) {
			return nil
		}
		// Patroni stops waiting for a switchover after 20 s, but goes on with it. Rejected retries do not cancel it.
		if response.Status == statusUnavailable {
			isPending = strings.Contains(string(response.Body), "status unknown")
		}
		if response.Status != statusPreconditionFailed && response.Status != statusUnavailable {
			break
		}
		if err := modules.Pause(ctx, switchoverPause); err != nil {
			return err
		}
	}
	if isPending {
		return a.awaitSwitchover(ctx, h, candidates, newRefusal(what, response))
	}
	return newRefusal(what, response)
}

// awaitSwitchover waits for a switchover that Patroni has accepted. last is its response to the last retry.
//
// Bounded: it gives up, and the caller goes on waiting while the shutdown or the promotion moves.
func (a API) awaitSwitchover(ctx context.Context, r modules.Reader, candidates []string, last *Refusal) error {
	err := poll.Until(ctx, modules.Pause, switchoverPause, switchoverDeadline, func() (bool, error) {
		return a.hasLeaderAmong(ctx, r, candidates), nil
	})
	if errors.Is(err, poll.ErrTimeout) {
		return modules.Hint(fmt.Errorf("%w; it had accepted the switchover, and may still complete it", last),
			"before you try again, see `pgrun status`")
	}
	return err
}

func (a API) hasLeaderAmong(ctx context.Context, r modules.Reader, candidates []string) bool {
	c, err := a.Cluster(ctx, r)
	if err != nil {
		return false
	}
	return slices.Contains(candidates, c.Leader())
}

// sendRequest sends a modifying request, and retries while the member has not loaded the new password yet.
//
// Bounded: a reload takes one HA loop.
func (a API) sendRequest(ctx context.Context, h modules.Host, method, path string, body any,
	deadline time.Duration) (*modules.Response, error) {
	if err := a.checkAddress(); err != nil {
		return nil, err
	}
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	request := modules.Request{
		Method: method, URL: a.Address.URL(path), Body: text,
		Header: map[string]string{"Content-Type": "application/json"},
		User:   User, Password: a.Password.Reveal(), Deadline: deadline, TLS: pki.TLS(a.Address),
	}
	var response *modules.Response
	err = poll.Until(ctx, modules.Pause, passwordPause, passwordTimeout, func() (_ bool, err error) {
		if response, err = h.Send(ctx, request); err != nil {
			return false, fmt.Errorf("%s %s of %s: %w", method, path, a.Member, err)
		}
		return response.Status != statusUnauthorized, nil
	})
	if errors.Is(err, poll.ErrTimeout) {
		return nil, modules.Hint(fmt.Errorf("%s %s of %s: the password was refused", method, path, a.Member),
			"patroni.restapi_password differs from the password that Patroni uses on that host; run site.yml on all hosts of "+
				"the group postgres")
	}
	return response, err
}
