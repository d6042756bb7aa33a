package control

import (
	"encoding/json"
	"errors"
	"sync"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner/consult"
)

const (
	maxReloadRequests = 1000 // per host and run
	maxServiceName    = 256
)

// reloadQueue lets one host of a cluster reload a service, and holds the others until the result is known. It cannot
// deadlock: the first host waits for nobody before it reports, and its connection ends if its step fails or hangs.
type reloadQueue struct {
	mu     sync.Mutex
	firsts map[reloadKey]*firstReload
}

type reloadAnswers = []consult.Answer[queries.ReloadState]

type reloadKey struct{ cluster, play, service string }

type firstReload struct {
	by    *link
	state queries.ReloadState // final once ended is closed
	ended chan struct{}
}

// newResponder answers a queries.ReloadRequest, and leaves other consultations to next, which may be nil.
func (q *reloadQueue) newResponder(l *link, cluster string, next responder) responder {
	asked := 0
	return func(body []byte) (response, error) {
		var request consult.Request
		isReload := json.Unmarshal(body, &request) == nil && request.Name == string(queries.Reload)
		if !isReload && next == nil {
			return nil, protocolError("a request for %q", wire.AskConsult)
		}
		if !isReload {
			return next(body)
		}
		var reload queries.ReloadRequest
		err := json.Unmarshal(request.Input, &reload)
		state, service := reload.State, reload.Service
		if asked++; err != nil || asked > maxReloadRequests || len(service) > maxServiceName {
			return nil, protocolError("too many, too long or malformed requests to reload")
		}
		key := reloadKey{cluster, valueOrZero(l.play.Load()), service}
		switch state {
		case queries.ReloadWanted:
			return func() ([]byte, error) { return q.awaitFirst(key, l) }, nil
		case queries.ReloadAccepted, queries.ReloadRejected, queries.ReloadAbandoned:
			q.endFirst(key, l, state)
			return func() ([]byte, error) { return json.Marshal(reloadAnswers{}) }, nil
		}
		return nil, protocolError("a reload in state %.20q", state)
	}
}

// awaitFirst returns the first host's result, or no answer if l is the first.
func (q *reloadQueue) awaitFirst(key reloadKey, l *link) ([]byte, error) {
	for {
		first := q.electFirst(key, l)
		if first.by == l {
			return json.Marshal(reloadAnswers{})
		}
		select {
		case <-first.ended:
		case <-first.by.closed:
			q.endFirst(key, first.by, queries.ReloadAbandoned)
		case <-l.closed:
			return nil, errors.New("the host has left the run")
		}
		if first.state != queries.ReloadAbandoned {
			return json.Marshal(reloadAnswers{{Host: first.by.host, Value: first.state}})
		}
	}
}

func (q *reloadQueue) electFirst(key reloadKey, l *link) *firstReload {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.firsts == nil {
		q.firsts = map[reloadKey]*firstReload{}
	}
	if first := q.firsts[key]; first == nil || first.state == queries.ReloadAbandoned {
		q.firsts[key] = &firstReload{by: l, state: queries.ReloadWanted, ended: make(chan struct{})}
	}
	return q.firsts[key]
}

// endFirst records a result, if l is the first host and has none yet.
func (q *reloadQueue) endFirst(key reloadKey, l *link, state queries.ReloadState) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if first := q.firsts[key]; first != nil && first.by == l && first.state == queries.ReloadWanted {
		first.state = state
		close(first.ended)
	}
}
