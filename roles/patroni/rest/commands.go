package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
)

// User is the name under which Patroni takes the password.
const User = "patroni"

// RestartDeadline is for PostgreSQL's stop, with its checkpoint, and its start.
const RestartDeadline = 5 * time.Minute

// A new password counts from Patroni's next loop after the reload, which comes
// after 20 s at the latest.
const (
	passwordPatience = 25 * time.Second
	passwordPause    = 500 * time.Millisecond
)

// Patroni answers 412 to a switchover that is impossible for the moment: the
// candidate lags, or is not synchronous yet. It is asked again then.
const (
	switchoverTries = 5
	switchoverPause = 3 * time.Second
	// Patroni answers when the new leader is there, or after this long.
	switchoverDeadline = 90 * time.Second
)

// Patroni does one thing at a time: it may be starting the server after an upgrade.
const (
	busyPatience = 50 * time.Second
	busyPause    = time.Second
)

// Refusal is Patroni's answer when it does not do what it was asked.
type Refusal struct {
	What   string // Patroni was asked to do
	Status int
	Said   string
}

func (e *Refusal) Error() string {
	if e.Status == statusConflict && e.Said == "" {
		return e.What + ": Patroni could not write to etcd, which may have no quorum (409)"
	}
	if e.Said == "" {
		return fmt.Sprintf("%s: Patroni answered %d", e.What, e.Status)
	}
	return fmt.Sprintf("%s: Patroni answered %d: %s", e.What, e.Status, e.Said)
}

// Undecided reports whether a restart may still succeed: Patroni has given up the
// wait for the server, or tries again in its next loop.
func (e *Refusal) Undecided() bool {
	return e.Status == statusUnavailable && (e.Said == "restart failed" || e.Said == "postgres is still starting")
}

// busy reports whether Patroni did nothing because it is doing something else.
func (e *Refusal) busy() bool {
	return e.Status == statusUnavailable && strings.HasSuffix(e.Said, "already in progress")
}

// refusal leaves out a page for browsers, which says no more than the status.
func refusal(what string, response *modules.Response) *Refusal {
	said := strings.TrimSpace(string(response.Body))
	if strings.HasPrefix(said, "<") {
		said = ""
	}
	return &Refusal{What: what, Status: response.Status, Said: said}
}

// Restart restarts PostgreSQL. The member keeps the leader's key meanwhile, so
// there is no failover.
func (a API) Restart(ctx context.Context, h modules.Host) error {
	for end := time.Now().Add(busyPatience); ; {
		err := a.command(ctx, h, "restarting PostgreSQL", "/restart", map[string]any{})
		var refused *Refusal
		if !errors.As(err, &refused) || !refused.busy() || time.Now().After(end) {
			return err
		}
		if err := modules.Pause(ctx, busyPause); err != nil {
			return err
		}
	}
}

// Reinitialize replaces the member's data by a copy of the leader's. It does not
// wait for the copy.
func (a API) Reinitialize(ctx context.Context, h modules.Host) error {
	return a.command(ctx, h, "reinitializing "+a.Member, "/reinitialize", map[string]any{"force": true})
}

// Failover makes a member the leader while there is none, even if it may lack commits.
func (a API) Failover(ctx context.Context, h modules.Host, candidate string) error {
	return a.command(ctx, h, "failover to "+candidate, "/failover", map[string]string{"candidate": candidate})
}

func (a API) command(ctx context.Context, h modules.Host, what, path string, body any) error {
	response, err := a.send(ctx, h, "POST", path, body, RestartDeadline)
	if err != nil || slices.Contains([]int{statusOK, statusAccepted}, response.Status) {
		return err
	}
	return refusal(what, response)
}

// Switchover makes one of the candidates the leader. If there are several, Patroni can first
// take any replica, so they must be all that it could take. If it refuses that because it finds
// one of them unfit, it is asked for each by name. Any member can be asked.
func (a API) Switchover(ctx context.Context, h modules.Host, leader string, candidates []string) error {
	body := map[string]string{"leader": leader}
	var response *modules.Response
	for try := range switchoverTries {
		if try > 0 || len(candidates) == 1 {
			body["candidate"] = candidates[max(0, try-1)%len(candidates)]
		}
		var err error
		if response, err = a.send(ctx, h, "POST", "/switchover", body, switchoverDeadline); err != nil {
			return err
		}
		if response.Status == statusOK {
			return nil
		}
		// Whatever the answer, it counts which member leads.
		if c, err := a.Cluster(ctx, h); err == nil && slices.Contains(candidates, c.Leader()) {
			return nil
		}
		if response.Status != statusPreconditionFailed && response.Status != statusUnavailable {
			break
		}
		if err := modules.Pause(ctx, switchoverPause); err != nil {
			return err
		}
	}
	return refusal(fmt.Sprintf("switchover from %s to %s", leader, strings.Join(candidates, " or ")), response)
}

// send sends a request that changes something, and sends it again while the
// member does not know the password yet.
func (a API) send(ctx context.Context, h modules.Host, method, path string, body any, deadline time.Duration) (*modules.Response, error) {
	if err := a.known(); err != nil {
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
	for end := time.Now().Add(passwordPatience); ; {
		response, err := h.Send(ctx, request)
		if err != nil {
			return nil, fmt.Errorf("%s %s of %s: %w", method, path, a.Member, err)
		}
		if response.Status != statusUnauthorized {
			return response, nil
		}
		if time.Now().After(end) {
			return nil, modules.Hint(fmt.Errorf("%s %s of %s: the password was refused", method, path, a.Member),
				"patroni.restapi_password differs from what that host's Patroni has; run site.yml on all hosts of the group postgres")
		}
		if err := modules.Pause(ctx, passwordPause); err != nil {
			return nil, err
		}
	}
}
