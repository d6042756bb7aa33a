// Package rest is a client for Patroni's REST API. It hides the differences between the responses of Patroni 3.0 to
// 4.1.
package rest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// The HTTP status codes that this package distinguishes.
const (
	statusOK                 = 200
	statusAccepted           = 202
	statusUnauthorized       = 401
	statusConflict           = 409
	statusPreconditionFailed = 412
	statusUnavailable        = 503
)

// Deadline is the timeout for requests that Patroni serves from memory.
const Deadline = 4 * time.Second

// API is the REST API of one member.
type API struct {
	Member  string // its name, for messages
	Address runner.Address
	// Deadline is the timeout of a read request; 0 means the constant Deadline.
	Deadline time.Duration
	// Password is needed only for modifying requests.
	Password config.Secret

	partnerTLS modules.TLS // for a member of another cluster
}

// Of returns a client for the Patroni REST API of host p.
func Of(p runner.Peer) API {
	known, _ := PublishedBy(p)
	return API{Member: p.Name, Address: known.REST}
}

// refillTime is how long Patroni may take to fill its cache of etcd's keys.
const refillTime = time.Second

// Cluster returns the cluster state as the member reads it from etcd.
//
// After a restart of etcd, Patroni fills its cache anew, and wakes only one of the requests that wait for it. The
// others wait for retry_timeout. So a second request runs beside a late one, and counts only if it succeeds.
func (a API) Cluster(ctx context.Context, r modules.Reader) (Cluster, error) {
	type answer struct {
		cluster Cluster
		err     error
	}
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ask := func() (got answer) {
		got.err = a.getJSON(ctx, r, "/cluster", &got.cluster)
		return got
	}
	answers := make(chan answer, 2)
	requests.Go(func() { answers <- ask() })
	requests.Go(func() {
		if poll.Sleep(ctx, refillTime) != nil {
			return
		}
		if second := ask(); second.err == nil {
			answers <- second
		}
	})
	got := <-answers
	return got.cluster, got.err
}

// Node returns the member's own status.
func (a API) Node(ctx context.Context, r modules.Reader) (Node, error) {
	var n Node
	err := a.getJSON(ctx, r, "/patroni", &n)
	n.dropReverted()
	return n, err
}

// TakesWrites reports whether the member is a running primary, and holds the leader lock.
func (a API) TakesWrites(ctx context.Context, r modules.Reader) bool {
	_, isPrimary := a.ReadPromotion(ctx, r)
	return isPrimary
}

// ReadPromotion reports whether the member holds the leader lock of a primary cluster, and whether it accepts writes
// too. Both are false if it does not respond.
func (a API) ReadPromotion(ctx context.Context, r modules.Reader) (hasLock, isPrimary bool) {
	response, err := a.getPath(ctx, r, "/primary")
	if err != nil {
		return false, false
	}
	var n Node
	hasLock = response.Status == statusOK
	return hasLock, hasLock && json.Unmarshal(response.Body, &n) == nil && n.TakesWrites() && n.Up()
}

// MemberOf reports whether the Patroni at this address is the expected member of the given cluster. Older Patroni
// versions do not report the member's name, so for them only the cluster name is compared.
func (a API) MemberOf(ctx context.Context, r modules.Reader, cluster string) (node Node, is bool) {
	err := Insist(func() (err error) {
		node, err = a.Node(ctx, r)
		return err
	})
	named := node.Patroni.Name == "" || node.Patroni.Name == a.Member
	return node, err == nil && node.Patroni.Scope == cluster && named
}

// getJSON decodes a JSON response. It ignores the HTTP status, because Patroni answers some requests with 503 and a
// full body.
func (a API) getJSON(ctx context.Context, r modules.Reader, path string, into any) error {
	response, err := a.getPath(ctx, r, path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(response.Body, into); err != nil {
		return fmt.Errorf("the REST API of %s responded to %s with %d and invalid JSON: %w", a.Member, path, response.Status,
			err)
	}
	return nil
}

// Insist retries a request once if it timed out, since a busy member may miss a deadline.
func Insist(ask func() error) error {
	err := ask()
	if late := (*neterr.NoAnswerError)(nil); errors.As(err, &late) {
		return ask()
	}
	return err
}

// reopenDelay is how long Patroni may take to reopen its port. When it loads a new certificate, it closes the port and
// resets new connections.
const reopenDelay = 500 * time.Millisecond

func (a API) getPath(ctx context.Context, r modules.Reader, path string) (*modules.Response, error) {
	if err := a.checkAddress(); err != nil {
		return nil, err
	}
	request := modules.Request{URL: a.Address.URL(path), Deadline: cmp.Or(a.Deadline, Deadline), TLS: pki.TLS(a.Address)}
	if request.Recall = true; a.partnerTLS != (modules.TLS{}) && a.Address.Scheme == "https" {
		request.TLS = a.partnerTLS
	}
	response, err := r.Get(ctx, request)
	if errors.Is(err, syscall.ECONNRESET) && modules.Pause(ctx, reopenDelay) == nil {
		response, err = r.Get(ctx, request)
	}
	if err != nil {
		return nil, fmt.Errorf("the REST API of %s: %w", a.Member, err)
	}
	return response, nil
}

// checkAddress returns a permanent error if the API has no address. Addresses are determined before the run starts, so
// retrying is pointless.
func (a API) checkAddress() error {
	if a.Address.IsValid() {
		return nil
	}
	return modules.Hopeless(fmt.Errorf("host %s has no address for its Patroni REST API", a.Member))
}

// Published is what the role patroni shares with other hosts: the addresses of PostgreSQL and the REST API, and what
// balancers need for their health checks.
type Published struct {
	REST         runner.Address
	PostgresPort int
	// RTO is the preset ("fast", "norm", "safe" or "wide") that determines how soon a lost leader is replaced. Patroni and
	// the balancers both derive their timing from it.
	RTO    string
	Shared Shared
	// Failover is the longest time without a leader that RTO promises, adjusted for ttl and loop_wait.
	Failover time.Duration `json:",omitempty"`
	// Delay is the replay delay of a delayed replica.
	Delay time.Duration `json:",omitempty"`
	// Auto means that Synchronous depends on the number of members: see SynchronousMode.
	Auto bool `json:",omitempty"`
	// Locales lists the inventory's locales that a host may not have, separated by spaces.
	Locales string `json:",omitempty"`
	// Limits lists the settings that must be at least as high on a standby cluster as on its source, as space-separated
	// NAME=VALUE.
	Limits string `json:",omitempty"`
	// LogicalSlots lists the inventory's logical slots, separated by spaces.
	LogicalSlots string `json:",omitempty"`
	// These follow from the member's tags nofailover, nosync and replicatefrom.
	NoFailover, NoSync, Cascades bool `json:",omitempty"`

	Synchronous string
	DataDir     string
}

// Shared has digests of the settings that must be the same on all members.
type Shared struct{ Settings, Parameters, Roles, Databases string }

// PublishedBy returns the Patroni addresses and settings that host p shares with the other hosts, and whether p is in
// the group postgres.
func PublishedBy(p runner.Peer) (Published, bool) { return runner.Published[Published](p, "patroni") }

// Delay returns a member's replay delay from the inventory, or 0 if it is not a delayed replica.
func Delay(p runner.Peer) time.Duration {
	published, _ := PublishedBy(p)
	return published.Delay
}

// Delayed returns the names of the inventory's delayed replicas.
func Delayed(v *runner.View) []string {
	type delayed struct{}
	return runner.PerCluster(v, delayed{}, func() (names []string) {
		for p := range v.Each("postgres") {
			if Delay(p) > 0 {
				names = append(names, p.Name)
			}
		}
		return names
	})
}

// Undelayed counts the members that are not delayed replicas.
func Undelayed(v *runner.View) int { return v.Size("postgres") - len(Delayed(v)) }

// IsSynchronousByDefault reports whether synchronous_mode "auto" turns the mode on. It does not if that would leave the
// only replica unable to take over.
func IsSynchronousByDefault(v *runner.View) bool {
	if Undelayed(v) != 2 {
		return Undelayed(v) > 2
	}
	for p := range v.Each("postgres") {
		if published, _ := PublishedBy(p); published.NoSync && published.Delay == 0 {
			return false
		}
	}
	return true
}

// SynchronousMode returns this host's effective synchronous_mode.
func SynchronousMode(v *runner.View) string {
	published, _ := PublishedBy(v.Host)
	// Publish resolved "auto" before it was known which members are delayed, so correct its result.
	if published.Auto && !IsSynchronousByDefault(v) {
		return "off"
	}
	return published.Synchronous
}

// Differing returns the libraries with which a member sorts differently from the indexes, given its tags.
func Differing[Tags ~map[string]any](tags Tags) pgcollation.Providers {
	value, _ := tags[pgcollation.Tag].(string)
	return pgcollation.ParseProviders(value)
}
