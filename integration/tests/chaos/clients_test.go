//go:build integration

package chaos

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/chaos"
	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// schema has the function that a client calls. It returns the timeline of the new row, or 0 on a replica.
const schema = `CREATE TABLE history (id bigint PRIMARY KEY);
CREATE FUNCTION attempt(id bigint) RETURNS int LANGUAGE plpgsql AS $$
BEGIN
  IF pg_is_in_recovery() THEN RETURN 0; END IF;
  INSERT INTO history VALUES (id);
  RETURN ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int;
END $$`

const (
	attemptInterval = 200 * time.Millisecond
	retryInterval   = time.Second // a login costs far more processor time than a write
	attemptTimeout  = 10 * time.Second
	pooledTimeout   = 2 * harness.MaxHold
	poolerPort      = 6432
)

// clients use every port of the cluster until they are stopped, or their test ends.
type clients struct {
	endpoints []chaos.Endpoint
	members   map[string]string // names by address
	firstID   int64
	lastID    atomic.Int64
	stop      func()

	mu       sync.Mutex
	attempts chaos.History
}

func startClients(t *testing.T, c *cluster) *clients {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	all := &clients{members: map[string]string{}, firstID: time.Now().UnixMicro()}
	all.stop = func() { cancel(); running.Wait() }
	t.Cleanup(all.stop)
	all.lastID.Store(all.firstID)
	for _, h := range c.Databases() {
		all.members[h.Address.String()] = h.Name
	}
	start := func(name string, route chaos.Route, address fmt.Stringer, port int) {
		if route != chaos.ToMember {
			name = fmt.Sprintf("%s:%d", name, port)
		}
		e := c.Endpoint(t, port)
		e.Host = address.String()
		all.endpoints = append(all.endpoints, chaos.Endpoint{Name: name, Route: route})
		running.Go(func() { all.run(ctx, name, e) })
	}
	start("vip", chaos.ToLeader, c.Entry(), 5000)
	start("vip", chaos.ToReplica, c.Entry(), 5001)
	start("vip", chaos.ToReplica, c.Entry(), 5002)
	start("vip", chaos.ToLeader, c.Entry(), poolerPort)
	for _, h := range c.Balancers() {
		start(h.Name, chaos.ToLeader, h.Address, 5000)
		start(h.Name, chaos.ToLeader, h.Address, poolerPort)
	}
	for _, h := range c.Databases() {
		start(h.Name, chaos.ToMember, h.Address, 5432)
	}
	return all
}

// session is the connection of one client.
type session struct {
	client.Endpoint
	conn *pgx.Conn
}

func (s *session) attempt(ctx context.Context, id int64) (address string, timeline int, err error) {
	timeout := attemptTimeout
	if s.Port == poolerPort {
		timeout = pooledTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if s.conn == nil {
		if s.conn, err = s.Connect(ctx); err != nil {
			return "", 0, err
		}
	}
	// Scan reads on to the end of the response, and so sees an error of the commit.
	err = s.conn.QueryRow(ctx, "SELECT host(inet_server_addr()), attempt($1)", pgx.QueryExecModeSimpleProtocol, id).
		Scan(&address, &timeline)
	return address, timeline, err
}

func (s *session) close() {
	if s.conn != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = s.conn.Close(ctx) // the connection is discarded anyway
		s.conn = nil
	}
}

// sessionAttempts is how many attempts share a connection. New ones show that logins work, and where a port leads now.
const sessionAttempts = 25

func (all *clients) run(ctx context.Context, name string, e client.Endpoint) {
	s := session{Endpoint: e}
	defer s.close()
	for n := 1; ; n++ {
		a := chaos.Attempt{Endpoint: name, ID: all.lastID.Add(1), Begin: time.Now()}
		address, timeline, err := s.attempt(ctx, a.ID)
		a.End, a.Server, a.Timeline, a.Err = time.Now(), all.members[address], timeline, err
		all.mu.Lock()
		all.attempts = append(all.attempts, a)
		all.mu.Unlock()
		interval := attemptInterval
		if err != nil {
			interval = retryInterval
		}
		if err != nil || n%sessionAttempts == 0 {
			s.close()
		}
		if !pause(ctx, interval) {
			return
		}
	}
}

func (all *clients) history() chaos.History {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Clone(all.attempts)
}
