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
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	// pauseBetween two writes is shorter than any outage that an operator asks
	// about, and costs a few forks of psql a second.
	pauseBetween = 100 * time.Millisecond
	// writeDeadline ends a write that hangs.
	writeDeadline = 3 * time.Second
	// pooledDeadline ends one that waits at a pooler, later than the pooler lets it go on.
	pooledDeadline = runner.HoldLimit + 5*time.Second
)

// Endpoint is where clients write: a balancer, an address that balancers share, or the
// members themselves where the cluster has no balancer.
type Endpoint struct {
	Name, Hosts, Ports string
	Pooled             bool // a pooler there lets clients wait during planned work

	busy time.Duration // how much longer a write may take there, since the hosts may be busy
}

// Endpoints returns those of the cluster, without those of some balancers.
func Endpoints(v *runner.View, without ...string) []Endpoint {
	var list []Endpoint
	balanced := false
	for _, p := range v.Group("balancers") {
		for _, door := range p.Doors(runner.DoorWrites) {
			if door.Rank < 0 { // no host of this inventory may have it
				continue
			}
			e := Endpoint{Name: p.Name, Hosts: door.Address.String(), Ports: strconv.Itoa(door.Port), Pooled: door.Rank > 0}
			if door.Shared { // it is whose it is at the moment
				e.Name = e.Hosts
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
		if door, ok := p.Door(runner.DoorServer); ok {
			hosts, ports = append(hosts, door.Address.String()), append(ports, strconv.Itoa(door.Port))
		}
	}
	return []Endpoint{{Name: "the members", Hosts: strings.Join(hosts, ","), Ports: strings.Join(ports, ",")}}
}

// deadline is how long a write through the endpoint may take.
func (e Endpoint) deadline() time.Duration {
	if e.Pooled {
		return pooledDeadline
	}
	return writeDeadline + e.busy
}

// Probe writes through endpoints.
type Probe struct {
	Server    postgres.Server // whose psql it uses
	Endpoints []Endpoint
	Password  config.Secret
	File      string // has the password while the probe writes
	// Rows, if set, are written and counted.
	Rows *Rows
}

// passwordRounds make each guess of the superuser's password, by somebody who
// knows the probe's, cost as much as the 25 verifiers that PostgreSQL would keep
// of it.
const passwordRounds = 100_000

// Password derives the probe's password from the superuser's: so the inventory
// needs no further secret, and all members know it.
func Password(superuser config.Secret, cluster string) config.Secret {
	key, err := pbkdf2.Key(sha256.New, superuser.Reveal(), []byte("write probe of "+cluster), passwordRounds, sha256.Size)
	if err != nil {
		panic(fmt.Sprintf("deriving the probe's password: %v", err)) // it depends on the numbers above alone
	}
	return config.NewSecret(hex.EncodeToString(key))
}

// File is where the password is while the probe writes. A run that was killed
// leaves it behind.
func File(cluster string) string { return "/run/pgrun/probe-" + cluster }

// logIn writes the password where psql finds it, until logOut is called.
func (p *Probe) logIn(ctx context.Context, h modules.Host) (logOut func(), err error) {
	err = h.WriteFile(ctx, modules.Content{
		Path: p.File, Data: []byte("*:*:postgres:" + postgres.Probe + ":" + p.Password.Reveal() + "\n"),
		Attributes: modules.Attributes{Owner: postgres.Superuser, Group: postgres.Superuser, Mode: 0o600},
	})
	return func() { _ = h.Remove(context.WithoutCancel(ctx), p.File) }, err
}

// command runs SQL through an endpoint.
func (p *Probe) command(e Endpoint, text string) modules.Command { return p.script(e, text).Command() }

func (p *Probe) script(e Endpoint, text string) modules.Script {
	return modules.Script{
		Bin: p.Server.Bin + "/psql", Major: p.Server.Major,
		Remote: fmt.Sprintf("host=%s port=%s user=%s passfile='%s' connect_timeout=%d target_session_attrs=read-write application_name=pgrun",
			e.Hosts, e.Ports, postgres.Probe, p.File, int((e.deadline() - time.Second).Seconds())),
		Text: text,
	}
}

// once is what a write does.
func (p *Probe) once() string {
	if p.Rows != nil {
		return writeRow
	}
	return writeOnce
}

// write writes once, and returns when the server took it, by its clock.
func (p *Probe) write(ctx context.Context, h modules.Host, e Endpoint) (at float64, err error) {
	command := p.command(e, p.once()+";")
	command.Deadline = e.deadline()
	result, err := h.Exec(ctx, command)
	if p.Rows.take(result); err != nil {
		return 0, said(err)
	}
	return slices.Max(append(moments(result), 0)), nil
}

// writable writes once through each of the endpoints at the same time, and returns by endpoint
// when the server took the write, or the error.
func (p *Probe) writable(ctx context.Context, h modules.Host, through []Endpoint) (taken map[string]float64, failed map[string]error) {
	taken, failed = map[string]float64{}, map[string]error{}
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, e := range through {
		group.Go(func() {
			at, err := p.write(ctx, h, e)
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

// Everywhere is a step that writes through every endpoint. It tries again until the
// given time has passed, and gives each try more time than the last. failure makes
// the step's error from what failed last.
func (p *Probe) Everywhere(within time.Duration, failure func(failed []string) error) modules.Module {
	return modules.Func{Name: "a write through " + p.names(), Find: func(context.Context, modules.Reader) (*modules.Change, error) {
		return &modules.Change{Summary: "a few bytes of WAL", Waits: true, Deadline: within + 2*pooledDeadline, Apply: func(ctx context.Context, h modules.Host) error {
			logOut, err := p.logIn(ctx, h)
			if err != nil {
				return err
			}
			defer logOut()
			through := slices.Clone(p.Endpoints)
			for end := time.Now().Add(within); ; {
				_, failed := p.writable(ctx, h, through)
				if len(failed) == 0 {
					return nil
				}
				if !time.Now().Before(end) {
					return failure(describe(failed))
				}
				if err := modules.Pause(ctx, time.Second); err != nil {
					return err
				}
				for i := range through {
					through[i].busy += writeDeadline
				}
			}
		}}, nil
	}}
}

func describe(failed map[string]error) []string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		list = append(list, fmt.Sprintf("a client cannot write through %s: %v", name, failed[name]))
	}
	return list
}

func (p *Probe) names() string {
	var list []string
	for _, e := range p.Endpoints {
		list = append(list, e.Name)
	}
	return strings.Join(list, ", ")
}

// Slots returns the names of a member's replication slots that are valid. Patroni's REST API does not tell them.
func (p *Probe) Slots(ctx context.Context, h modules.Host, member runner.Peer) ([]string, error) {
	door, ok := member.Door(runner.DoorServer)
	if !ok {
		return nil, fmt.Errorf("%s publishes nothing about its PostgreSQL", member.Name)
	}
	logOut, err := p.logIn(ctx, h)
	defer logOut()
	if err != nil {
		return nil, err
	}
	e := Endpoint{Name: member.Name, Hosts: door.Address.String(), Ports: strconv.Itoa(door.Port), busy: writeDeadline}
	script := p.script(e, `SELECT slot_name FROM pg_catalog.pg_replication_slots
  WHERE wal_status OPERATOR(pg_catalog.<>) 'lost';`)
	script.Remote += " target_session_attrs=any" // the last one counts
	command := script.Command()
	command.Deadline = e.deadline()
	result, err := h.Exec(ctx, command)
	if err != nil {
		return nil, said(err)
	}
	return strings.Fields(string(result.Stdout)), nil
}
