// Package rest is a client of Patroni's REST API. Where the answers of Patroni
// 3.0 to 4.1 differ, this package alone knows it.
package rest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// The statuses that are told apart here.
const (
	statusOK                 = 200
	statusAccepted           = 202
	statusUnauthorized       = 401
	statusConflict           = 409
	statusPreconditionFailed = 412
	statusUnavailable        = 503
)

// Deadline is for an answer that Patroni has in memory.
const Deadline = 4 * time.Second

// API is the REST API of one member.
type API struct {
	Member  string // its name, for messages
	Address runner.Address
	// Deadline is that of a question; 0 is the constant Deadline.
	Deadline time.Duration
	// Password is needed for the calls that change something, and for no other.
	Password config.Secret

	authority string // the file by which a member of another cluster is known
}

// Of returns the REST API that a host publishes.
func Of(p runner.Peer) API {
	known, _ := PublishedBy(p)
	return API{Member: p.Name, Address: known.REST}
}

// Cluster returns what the member reads in etcd.
func (a API) Cluster(ctx context.Context, r modules.Reader) (Cluster, error) {
	var c Cluster
	err := a.get(ctx, r, "/cluster", &c)
	return c, err
}

// Node returns what the member knows of itself.
func (a API) Node(ctx context.Context, r modules.Reader) (Node, error) {
	var n Node
	err := a.get(ctx, r, "/patroni", &n)
	n.dropReverted()
	return n, err
}

// Leads reports whether the member holds the leader lock and takes writes.
//
// Deprecated: Use TakesWrites.
func (a API) Leads(ctx context.Context, r modules.Reader) bool { return a.TakesWrites(ctx, r) }

// TakesWrites reports whether the member is a running primary, and holds the leader lock.
func (a API) TakesWrites(ctx context.Context, r modules.Reader) bool {
	response, err := a.ask(ctx, r, "/primary")
	var n Node
	return err == nil && response.Status == statusOK && json.Unmarshal(response.Body, &n) == nil && n.TakesWrites() &&
		n.Up()
}

// MemberOf asks whether the Patroni at this address is that member of a cluster.
// Older versions do not tell their name.
func (a API) MemberOf(ctx context.Context, r modules.Reader, cluster string) (node Node, is bool) {
	err := Insist(func() (err error) {
		node, err = a.Node(ctx, r)
		return err
	})
	named := node.Patroni.Name == "" || node.Patroni.Name == a.Member
	return node, err == nil && node.Patroni.Scope == cluster && named
}

// get reads JSON. Patroni answers some questions with 503 and a full body, so
// the status does not count.
func (a API) get(ctx context.Context, r modules.Reader, path string, into any) error {
	response, err := a.ask(ctx, r, path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(response.Body, into); err != nil {
		return fmt.Errorf("the REST API of %s answers %s with %d and no JSON: %w", a.Member, path, response.Status, err)
	}
	return nil
}

// Insist asks once more when a member did not answer in time: a busy one may miss a
// deadline.
func Insist(ask func() error) error {
	err := ask()
	if late := (*modules.NoAnswerError)(nil); errors.As(err, &late) {
		return ask()
	}
	return err
}

// reopening is how long Patroni may take to open its port again. It closes the port, and resets whoever
// has just connected, when it reads a new certificate.
const reopening = 500 * time.Millisecond

func (a API) ask(ctx context.Context, r modules.Reader, path string) (*modules.Response, error) {
	if err := a.known(); err != nil {
		return nil, err
	}
	request := modules.Request{URL: a.Address.URL(path), Deadline: cmp.Or(a.Deadline, Deadline), TLS: pki.TLS(a.Address)}
	if request.Recall = true; a.authority != "" && a.Address.Scheme == "https" {
		request.TLS = modules.TLS{Authority: a.authority}
	}
	response, err := r.Get(ctx, request)
	if errors.Is(err, syscall.ECONNRESET) && modules.Pause(ctx, reopening) == nil {
		response, err = r.Get(ctx, request)
	}
	if err != nil {
		return nil, fmt.Errorf("the REST API of %s: %w", a.Member, err)
	}
	return response, nil
}

// known fails for good without an address: hosts publish theirs before the run
// begins, so waiting brings none.
func (a API) known() error {
	if a.Address.IsValid() {
		return nil
	}
	return modules.Hopeless(fmt.Errorf("%s does not say where its Patroni listens", a.Member))
}

// Published is what the role patroni tells other hosts: where its PostgreSQL and its
// REST API listen, and what balancers must know to judge it.
type Published struct {
	REST         runner.Address
	PostgresPort int
	// RTO is the preset by which Patroni and the balancers agree on how soon a lost
	// leader is replaced: fast, norm, safe, wide.
	RTO    string
	Shared Shared
	// Delay is that of a delayed replica.
	Delay time.Duration `json:",omitempty"`
	// Auto says that Synchronous follows from the number of members: see SynchronousMode.
	Auto bool `json:",omitempty"`
	// Locales are those of the inventory that a host may lack, with spaces between them.
	Locales string `json:",omitempty"`
	// Limits are the settings of which a standby needs as much as its source, as NAME=VALUE with spaces between them.
	Limits string `json:",omitempty"`
	// These follow from the member's tags nofailover, nosync and replicatefrom.
	NoFailover, NoSync, Cascades bool `json:",omitempty"`

	// Programs read these through package published.
	RESTPort    int
	Synchronous string
	DataDir     string
}

// Shared has digests of the settings that must be the same on all members.
type Shared struct{ Settings, Parameters, Roles, Databases string }

// PublishedBy returns what a host publishes, and whether it is in the group postgres.
func PublishedBy(p runner.Peer) (Published, bool) { return runner.Published[Published](p, "patroni") }

// Delay returns by how much the inventory delays the replay of a member; 0 for most.
func Delay(p runner.Peer) time.Duration {
	told, _ := PublishedBy(p)
	return told.Delay
}

// Delayed names the delayed replicas of the inventory.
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

// SurvivesLoss reports whether a standby that confirms commits is left when one member is lost.
func SurvivesLoss(v *runner.View) bool { return Undelayed(v) >= 3 }

// SynchronousMode returns the mode of the view's host. What a host publishes is decided before it knows
// which of the others are delayed.
func SynchronousMode(v *runner.View) string {
	told, _ := PublishedBy(v.Host)
	if told.Auto && !SurvivesLoss(v) {
		return "off"
	}
	return told.Synchronous
}
