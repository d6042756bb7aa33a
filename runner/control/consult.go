package control

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// rawAnswer is a host's answer, which the controller only passes on.
type rawAnswer = consult.Answer[json.RawMessage]

// maxConsultations is how often a worker may consult other hosts. A gate that waits does so once a second.
const maxConsultations = 2000

// consultResponder answers the requests of package consult.
func (r *run) consultResponder(from string) responder {
	asked := 0
	return func(body []byte) (response, error) {
		var request consult.Request
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, protocolError("a malformed request to consult other hosts")
		}
		name := request.Name
		// Gauges are read for as long as work lasts.
		if name != string(queries.Progress) && name != string(queries.BackupGauge) {
			asked++
		}
		if asked > maxConsultations {
			return nil, protocolError("more than %d requests to consult other hosts", maxConsultations)
		}
		if name == queries.SourceSlots {
			return r.handleSlotRequest(from, request.Input)
		}
		if r.options.Local {
			return respondNoOtherHost, nil
		}
		if name == string(queries.Versions) {
			return r.versionsResponse(from), nil
		}
		hosts := append(runner.Names(r.plan.Peers(r.plan.Cluster(from))), r.plan.listGuests(from)...)
		return func() ([]byte, error) { return json.Marshal(r.consultHosts(hosts, name)) }, nil
	}
}

// consultHosts puts a query in parallel to those of the hosts that answer it.
func (r *run) consultHosts(hosts []string, action string) (answers []*rawAnswer) {
	var asks []func()
	r.assistants.mu.Lock() // the views of a cluster share their memo
	for _, host := range hosts {
		m := r.plan.fleet.byName[host]
		for _, entry := range r.options.Registry {
			role := r.plan.fleet.extendedRole(m, entry.Name)
			if found, _ := runner.ActionOf(role, action); !found.IsQuery || !entry.On(m.peer) ||
				!r.plan.isInKnownGroup(host) ||
				!runner.WantsAction(role, action, r.plan.fleet.roleView(m, entry.Name)) {
				continue
			}
			answer := &rawAnswer{Host: host}
			answers = append(answers, answer)
			asks = append(asks, func() { r.consultHost(wire.Action{Role: entry.Name, Name: action, IsQuery: true}, answer) })
		}
	}
	r.assistants.mu.Unlock()
	var group sync.WaitGroup
	for _, ask := range asks {
		group.Go(ask)
	}
	group.Wait()
	return answers
}

// consultHost fills in the answer of answer.Host.
func (r *run) consultHost(action wire.Action, answer *rawAnswer) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), platform.HoldLimit, errHoldTimeout)
	defer cancel()
	l, err := r.openAssistant(ctx, answer.Host, action.Role, nil)
	if err != nil {
		answer.Unknown = err.Error()
		return
	}
	collect := reporter(func(_, _ string, e runner.Event) {
		if e.Event == runner.EventRecord {
			answer.Value = e.Record.Data
		} else if e.State == runner.Failed {
			answer.Unknown = e.Why
		}
	})
	l.lentTo.Store(&collect)
	if err := callAssistant(ctx, l, action); err != nil {
		answer.Unknown = err.Error()
	}
}

// callAssistant runs an action, and ends the worker.
func callAssistant(ctx context.Context, l *link, action wire.Action) error {
	err := extractFailure(l.call(ctx, wire.Request{Turn: &action}))
	l.shutdown()
	<-l.lost // no event follows
	if err == nil {
		return nil
	}
	return cmp.Or(context.Cause(ctx), err)
}
