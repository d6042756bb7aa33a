// Package probe writes to the database as a client does, through every balancer.
// It shows whether clients can write, and how long they could not.
package probe

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	// writeInterval is the pause between two writes. It is shorter than any outage that matters to an operator, and costs
	// only a few psql processes a second.
	writeInterval = 100 * time.Millisecond
	// writeDeadline aborts a write that hangs.
	writeDeadline = 3 * time.Second
	// pooledDeadline aborts a write that waits at a pooler. It is longer than a pooler may stay paused.
	pooledDeadline = platform.HoldLimit + 5*time.Second
)

// membersEndpoint names the endpoint of a cluster without balancers.
const membersEndpoint = "the members"

// Endpoint is where clients write: a balancer, the balancers' virtual IP, or the members themselves if the cluster has
// no balancer.
type Endpoint struct {
	Name, Hosts, Ports string
	Pooled             bool // a pooler there queues clients during planned maintenance

	busy      time.Duration // extra time allowed for a write, since the hosts may be busy
	isVirtual bool          // a virtual IP
}

// Endpoints returns the cluster's endpoints, excluding those of the named balancers.
func Endpoints(v *runner.View, without ...string) []Endpoint {
	var list []Endpoint
	balanced := false
	for _, p := range v.Group("balancers") {
		for _, endpoint := range p.Doors(runner.DoorWrites) {
			if endpoint.Rank < 0 { // possibly not on any host of this inventory
				continue
			}
			e := Endpoint{Name: p.Name, Hosts: endpoint.Address.String(), Ports: strconv.Itoa(endpoint.Port),
				Pooled: endpoint.Rank > 0}
			if endpoint.Shared { // a virtual IP belongs to no fixed host
				e.Name, e.isVirtual = e.Hosts, true
			}
			if e.Pooled {
				e.Name += ":" + e.Ports
			}
			balanced = true
			if !slices.Contains(without, p.Name) && !slices.Contains(list, e) {
				list = append(list, e)
			}
		}
	}
	if balanced {
		return list
	}
	var hosts, ports []string
	for _, p := range v.Group("postgres") {
		if endpoint, ok := p.Door(runner.DoorServer); ok {
			hosts, ports = append(hosts, endpoint.Address.String()), append(ports, strconv.Itoa(endpoint.Port))
		}
	}
	return []Endpoint{{Name: membersEndpoint, Hosts: strings.Join(hosts, ","), Ports: strings.Join(ports, ",")}}
}

// writeTimeout returns how long a write through the endpoint may take.
func (e Endpoint) writeTimeout() time.Duration {
	if e.Pooled {
		return pooledDeadline
	}
	return writeDeadline + e.busy
}

// totalTimeout returns how long psql may run. Its connect timeout applies to each host in turn, so a member that does
// not respond must not use up the time of the next.
func (e Endpoint) totalTimeout() time.Duration {
	if e.Pooled {
		return e.writeTimeout()
	}
	return e.writeTimeout() * time.Duration(1+strings.Count(e.Hosts, ","))
}

// Probe sends test writes to the database through the client endpoints.
type Probe struct {
	Server    postgres.Server // provides the psql binary
	Endpoints []Endpoint
	Password  config.Secret
	File      string // holds the password while the probe writes
	// Rows, if set, makes the probe insert and count rows.
	Rows *Rows

	failed map[string]error // by endpoint, once Everywhere has given up
}

// HasOnlyVirtualIPFailed reports whether Everywhere has given up although each balancer's own address works.
func (p *Probe) HasOnlyVirtualIPFailed() bool {
	return len(p.failed) > 0 &&
		!slices.ContainsFunc(p.Endpoints, func(e Endpoint) bool { return !e.isVirtual && p.failed[e.Name] != nil })
}

// passwordRounds is the PBKDF2 iteration count. It slows down an attacker who knows the probe's password and tries to
// guess the superuser's: each guess costs as much as computing 25 PostgreSQL password verifiers.
const passwordRounds = 100_000

// Password derives the probe's password from the superuser's, so that all members know it and the inventory needs no
// extra secret.
func Password(superuser config.Secret, cluster string) config.Secret {
	key, err := pbkdf2.Key(sha256.New, superuser.Reveal(), []byte("write probe of "+cluster), passwordRounds, sha256.Size)
	if err != nil {
		panic(fmt.Sprintf("cannot derive the probe's password: %v", err)) // can only fail if the constants above are invalid
	}
	return config.NewSecret(hex.EncodeToString(key))
}

// File returns the path of the probe's password file. A killed run leaves it behind.
func File(cluster string) string { return "/run/pgrun/probe-" + cluster }

// logIn writes psql's password file; logOut removes it.
func (p *Probe) logIn(ctx context.Context, h modules.Host) (logOut func(), err error) {
	err = h.WriteFile(ctx, modules.Content{
		Path: p.File, Data: []byte("*:*:postgres:" + pgusers.Probe + ":" + p.Password.Reveal() + "\n"),
		Attributes: modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o600},
	})
	return func() { _ = h.Remove(context.WithoutCancel(ctx), p.File) }, err
}

// psqlCommand returns the command that runs SQL through an endpoint.
func (p *Probe) psqlCommand(e Endpoint, text string) modules.Command {
	return p.psqlScript(e, text).Command()
}

func (p *Probe) psqlScript(e Endpoint, text string) modules.Script {
	return modules.Script{
		Bin: p.Server.Bin + "/psql", Major: p.Server.Major,
		Remote: fmt.Sprintf("host=%s port=%s user=%s passfile='%s' connect_timeout=%d target_session_attrs=read-write "+
			"application_name=pgrun",
			e.Hosts, e.Ports, pgusers.Probe, p.File, int((e.writeTimeout() - time.Second).Seconds())),
		Text: text,
	}
}

// writeSQL returns the SQL of one write.
func (p *Probe) writeSQL() string {
	if p.Rows != nil {
		return writeRow
	}
	return writeOnce
}

// sendWrite writes once, and returns the commit time by the server's clock.
func (p *Probe) sendWrite(ctx context.Context, h modules.Host, e Endpoint) (at float64, err error) {
	command := p.psqlCommand(e, p.writeSQL()+";")
	command.Deadline = e.totalTimeout()
	result, err := h.Exec(ctx, command)
	if p.Rows.recordIDs(result); err != nil {
		return 0, psqlError(err)
	}
	return slices.Max(append(parseCommitTimes(result), 0)), nil
}

// writeToAll writes once through each endpoint concurrently, and returns the commit times and errors by endpoint.
func (p *Probe) writeToAll(ctx context.Context, h modules.Host, through []Endpoint) (taken map[string]float64,
	failed map[string]error) {
	taken, failed = map[string]float64{}, map[string]error{}
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, e := range through {
		group.Go(func() {
			at, err := p.sendWrite(ctx, h, e)
			mu.Lock()
			defer mu.Unlock()
			if taken[e.Name] = at; err != nil {
				failed[e.Name] = err
			}
		})
	}
	group.Wait()
	return taken, failed
}

// Everywhere returns a step that writes through every endpoint. The step retries, with a longer timeout each time,
// until the duration passed as within has elapsed. If writes still fail, the failure callback builds the error.
//
// Bounded: it commits a few bytes.
func (p *Probe) Everywhere(within time.Duration, failure func(failed []string) error) modules.Module {
	return modules.Func{Name: "a write through " + p.endpointNames(), Find: func(context.Context,
		modules.Reader) (*modules.Change, error) {
		apply := func(ctx context.Context, h modules.Host) error {
			logOut, err := p.logIn(ctx, h)
			if err != nil {
				return err
			}
			defer logOut()
			through := slices.Clone(p.Endpoints)
			for end := time.Now().Add(within); ; {
				_, failed := p.writeToAll(ctx, h, through)
				if len(failed) == 0 {
					return nil
				}
				if !time.Now().Before(end) {
					p.failed = failed
					return failure(describeFailures(failed))
				}
				if err := modules.Pause(ctx, time.Second); err != nil {
					return err
				}
				for i := range through {
					through[i].busy += writeDeadline
				}
			}
		}
		return &modules.Change{Summary: "a few bytes of WAL", Waits: true, Deadline: within + 2*pooledDeadline,
			Label: modules.VerbWait.Of("for a write through " + p.endpointNames()), Apply: apply}, nil
	}}
}

func describeFailures(failed map[string]error) []string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		list = append(list, fmt.Sprintf("a client cannot write through %s: %v", name, failed[name]))
	}
	return list
}

func (p *Probe) endpointNames() string {
	return lists.Join(p.Endpoints, ", ", func(e Endpoint) string { return e.Name })
}

// Slots returns the names of a member's valid replication slots. Patroni's REST API does not report them.
func (p *Probe) Slots(ctx context.Context, h modules.Host, member runner.Peer) ([]string, error) {
	endpoints := member.Doors(runner.DoorServer)
	if len(endpoints) == 0 {
		return nil, fmt.Errorf("the PostgreSQL address of host %s is unknown", member.Name)
	}
	// PostgreSQL's own port: in a new cluster, a pooler is set up only later.
	endpoint := slices.MinFunc(endpoints, func(a, b runner.Door) int { return a.Rank - b.Rank })
	logOut, err := p.logIn(ctx, h)
	defer logOut()
	if err != nil {
		return nil, err
	}
	e := Endpoint{Name: member.Name, Hosts: endpoint.Address.String(), Ports: strconv.Itoa(endpoint.Port),
		busy: writeDeadline}
	script := p.psqlScript(e, `SELECT slot_name FROM pg_catalog.pg_replication_slots
  WHERE wal_status OPERATOR(pg_catalog.<>) 'lost';`)
	script.Remote += " target_session_attrs=any" // the last value wins
	command := script.Command()
	command.Deadline = e.writeTimeout()
	result, err := h.Exec(ctx, command)
	if err != nil {
		return nil, psqlError(err)
	}
	return strings.Fields(string(result.Stdout)), nil
}
