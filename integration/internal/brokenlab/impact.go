//go:build integration

package brokenlab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// states are the answers that a row accepts to one question of the impact. Without any, it must be yes.
type states []string

var (
	no = states{"no"}
	// impaired is for a fault that spares some clients, candidates or moments: how many depends on timing.
	impaired = states{"partly", "no"}
)

// impact is what status must report.
type impact struct{ writes, reads, failover, restore states }

type answer struct {
	State, Why, Until string
	LockSeconds       int `json:"lock_seconds"`
}

// reportedImpact is the impact in the JSON of status.
type reportedImpact struct{ Writes, Reads, Failover, Restore answer }

// checkImpact compares the reported impact with the row's, and with what clients meet.
func (s *scene) checkImpact(want impact, got reportedImpact) {
	s.checkAnswer("writes", want.writes, got.Writes)
	s.checkAnswer("reads", want.reads, got.Reads)
	s.checkAnswer("failover", want.failover, got.Failover)
	s.checkAnswer("restore", want.restore, got.Restore)
	s.checkClients("write", got.Writes, s.writeRow, s.writeUnpooled)
	s.checkClients("read", got.Reads, s.readRow)
}

func (s *scene) checkAnswer(question string, want states, got answer) {
	if len(want) == 0 {
		want = states{"yes"}
	}
	if !slices.Contains(want, got.State) {
		s.t.Errorf("impact on %s: %q (%s), want %s", question, got.State, got.Why, strings.Join(want, " or "))
	}
}

// checkClients tries what an answer claims. The first client uses the endpoint that applications are given.
func (s *scene) checkClients(verb string, claim answer, clients ...func(context.Context) error) {
	switch claim.State {
	case "yes":
		for _, try := range clients {
			// The second attempt is for a busy machine.
			if err := try(s.t.Context()); err != nil && try(s.t.Context()) != nil {
				s.t.Errorf("status reports that clients can %s, but: %v", verb, err)
			}
		}
	case "no":
		if err := clients[0](s.t.Context()); err == nil {
			s.t.Errorf("status reports that clients cannot %s (%s), but one could", verb, claim.Why)
		}
	}
}

func (s *scene) writeUnpooled(ctx context.Context) error { return s.writeRowTo(ctx, s.writesPort) }

func (s *scene) readRow(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	return s.readsPort.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		if _, err := conn.Exec(ctx, "SELECT FROM acknowledged LIMIT 1"); err != nil {
			return fmt.Errorf("reading a row: %w", err)
		}
		return nil
	})
}

func (s *scene) awaitWriteFailure() {
	const timeout = 30 * time.Second // HAProxy keeps a silent leader for 10 s
	harness.Eventually(s.t, timeout, func(ctx context.Context) error {
		if err := s.writeRow(ctx); err == nil {
			return errors.New("a client can still write")
		}
		return ctx.Err()
	})
}

// awaitFailover waits until a former replica is the leader and accepts writes.
func (s *scene) awaitFailover() {
	harness.Eventually(s.t, time.Minute, func(ctx context.Context) error {
		return s.writesPort.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
			var address string
			if err := conn.QueryRow(ctx, "SELECT host(inet_server_addr())").Scan(&address); err != nil {
				return fmt.Errorf("querying the leader: %w", err)
			}
			if address == s.leader.Address.String() {
				return fmt.Errorf("%s is still the leader", s.leader.Name)
			}
			return nil
		})
	})
	harness.Eventually(s.t, 30*time.Second, s.writeRow)
}
