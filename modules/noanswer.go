package modules

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"
)

// NoAnswerError is the error of a request that was not answered in time.
type NoAnswerError struct{ Within time.Duration }

func (e *NoAnswerError) Error() string { return fmt.Sprintf("no answer within %s", e.Within) }

// HostGone reports whether a request failed because the host did not answer at all. A
// host that refuses the connection is there, and its service may come back.
func HostGone(err error) bool {
	var late *NoAnswerError
	return errors.As(err, &late) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// silence remembers requests that were not answered in time. Other requests to the
// same address are still sent: an etcd without a quorum answers some of them.
type silence struct {
	mu    sync.Mutex
	known map[string]error
}

// ask sends a request, unless the same one was not answered before.
func (s *silence) ask(ctx context.Context, from Reader, r Request) (*Response, error) {
	question := fmt.Sprintf("%s %s %s %s %s", r.Method, r.Socket, r.URL, r.Deadline, r.Body)
	s.mu.Lock()
	err := s.known[question]
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	answer, err := from.Get(ctx, r)
	if late := (*NoAnswerError)(nil); errors.As(err, &late) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.known == nil {
			s.known = map[string]error{}
		}
		s.known[question] = err
	}
	return answer, err
}

func (s *silence) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known = nil
}
