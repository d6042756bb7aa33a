package probe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Watch measures the outage while a member is taken out.
type Watch struct {
	*Probe
	Longest   time.Duration // outage through one endpoint
	Unwatched []string      // endpoints that took no writes before
}

// During returns a module during whose change the probe writes through every
// endpoint. The change is done when they all take writes again.
func (w *Watch) During(m modules.Module) modules.Module { return watched{m, w} }

type watched struct {
	modules.Module
	watch *Watch
}

// Check is the module's.
func (w watched) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	change, err := w.Module.Check(ctx, r)
	if err != nil || change == nil {
		return nil, err
	}
	apply := change.Apply
	change.Deadline += resumeDeadline
	change.Apply = func(ctx context.Context, h modules.Host) error {
		return w.watch.measure(ctx, h, func() error { return apply(ctx, h) })
	}
	return change, nil
}

func (w *Watch) measure(ctx context.Context, h modules.Host, do func() error) error {
	logOut, err := w.logIn(ctx, h)
	if err != nil {
		return err
	}
	defer logOut()
	endpoints := outermost(w.Endpoints)
	before, closed := w.writable(ctx, h, endpoints)
	w.Unwatched = slices.Sorted(maps.Keys(closed))
	if len(closed) > 0 { // the others took their writes long before those failed
		endpoints = slices.DeleteFunc(endpoints, func(e Endpoint) bool { return closed[e.Name] != nil })
		before, _ = w.writable(ctx, h, endpoints)
	}

	writing, stop := context.WithCancel(ctx)
	var group sync.WaitGroup
	var streams []*stream
	for _, e := range endpoints {
		s := newStream(e, len(endpoints))
		s.before = before[e.Name]
		streams = append(streams, s)
		group.Go(func() { s.run(writing, func() (float64, error) { return w.write(writing, h, e) }) })
		group.Go(func() { s.steady = w.writeOn(writing, h, e) })
	}
	if err = do(); err == nil {
		err = waitForWrites(ctx, streams)
	}
	stop()
	group.Wait()
	for _, s := range streams {
		w.Longest = max(w.Longest, s.outage())
	}
	return err
}

// outermost leaves out a balancer's port behind a pooler, through which the writes to the
// pooler go too. Every write starts a psql, and they start several times a second.
func outermost(all []Endpoint) []Endpoint {
	return slices.DeleteFunc(slices.Clone(all), func(e Endpoint) bool {
		return !e.Pooled && slices.ContainsFunc(all, func(other Endpoint) bool { return other.Pooled && other.Hosts == e.Hosts })
	})
}

const (
	// hold is how long HAProxy holds a client when its server has just gone. That
	// second may begin shortly before the new leader takes over or shortly after, so
	// the outages of two clients differ by up to a second.
	hold = time.Second
	// slack is the error of the measurement: it assumes that a client whose write
	// failed tries again when another write of the probe begins, give or take this.
	slack = 150 * time.Millisecond
)

// attempt is one write.
type attempt struct {
	began, ended time.Time // ended is zero while it is in flight
	at           float64   // when the server took it, in seconds of its clock; 0 if that is not known
	err          error
	since        time.Time // the last acknowledgement of the client that makes it
	held         bool      // by HAProxy, and acknowledged then
}

func (a *attempt) acknowledged() bool { return a.err == nil && !a.ended.IsZero() }

// refused reports whether an attempt failed because of the server. If another one
// was acknowledged meanwhile, psql was just too slow.
func (a *attempt) refused(all []*attempt) bool {
	return a.err != nil && !slices.ContainsFunc(all, func(other *attempt) bool {
		return other.acknowledged() && other.ended.After(a.began) && other.ended.Before(a.ended)
	})
}

// longestOutage returns the longest outage for a client that writes at the worst
// moment, and tries again as soon as that write has failed. Other clients may have
// had up to a second less. The attempts are in the order in which they began.
//
// On a busy machine psql takes long to start, and a client that is connected writes
// at once. So an outage counts from the last acknowledgement of an earlier attempt,
// even if that came after this one began: while acknowledgements follow each other,
// there is no outage, however long each attempt takes.
func longestOutage(began time.Time, attempts []*attempt) (longest time.Duration) {
	last := began
	for i, a := range attempts {
		a.since = last
		unlucky := last
		for _, other := range attempts[:i] {
			if other.ended.Sub(a.began).Abs() > slack {
				continue
			}
			if other.refused(attempts) { // its client tries again
				a.since = earlier(a.since, other.since)
			} else if other.held { // a client that wrote a moment earlier may have failed
				unlucky = earlier(unlucky, other.since)
			}
		}
		if !a.acknowledged() {
			continue
		}
		longest = max(longest, a.ended.Sub(earlier(a.since, unlucky)))
		a.held = a.ended.Sub(a.began) >= hold && a.ended.Sub(last) >= hold
		if a.ended.After(last) {
			last = a.ended
		}
	}
	return longest
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// MakeRows are the statements with which the leader makes the table for Rows. Only the probe's
// role can use it. The probe drops it, as the owner of its schema.
const MakeRows = `DROP SCHEMA IF EXISTS pgrun_drill CASCADE;
CREATE SCHEMA pgrun_drill AUTHORIZATION ` + postgres.Probe + `;
CREATE TABLE pgrun_drill.written AS SELECT pg_catalog.gen_random_uuid() AS id WITH NO DATA;
ALTER TABLE pgrun_drill.written OWNER TO ` + postgres.Probe + `;
`

const (
	// writeRow is a transaction of its own, and psql prints the row when the server has
	// acknowledged the commit.
	writeRow = "INSERT INTO pgrun_drill.written SELECT pg_catalog.gen_random_uuid() RETURNING id, " +
		"extract(epoch FROM pg_catalog.clock_timestamp())"

	countLost = `SELECT pg_catalog.count(*) FROM pg_catalog.json_array_elements_text(:'acknowledged'::pg_catalog.json) a
  WHERE NOT EXISTS (SELECT FROM pgrun_drill.written w WHERE w.id OPERATOR(pg_catalog.=) a::pg_catalog.uuid);
`
	dropRows = "DROP SCHEMA pgrun_drill CASCADE;\n"

	// countingDeadline is for servers that have just changed their roles.
	countingDeadline = 30 * time.Second
)

// Rows are those that a probe writes in place of records without a meaning. What a server
// has acknowledged must be there afterwards, whoever leads then.
type Rows struct {
	mu           sync.Mutex
	acknowledged map[string]bool
}

var rowID = regexp.MustCompile(`(?m)^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// take notes what psql has printed.
func (r *Rows) take(result *modules.Result) {
	if r == nil || result == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.acknowledged == nil {
		r.acknowledged = map[string]bool{}
	}
	for _, id := range rowID.FindAllString(string(result.Stdout), -1) {
		r.acknowledged[id] = true
	}
}

// Acknowledged is how many rows there should be.
func (r *Rows) Acknowledged() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.acknowledged)
}

// Lost returns how many rows were acknowledged and are not there, and drops the table.
func (p *Probe) Lost(ctx context.Context, h modules.Host) (lost int, err error) {
	logOut, err := p.logIn(ctx, h)
	if err != nil {
		return 0, err
	}
	defer logOut()
	ids, err := json.Marshal(slices.Collect(maps.Keys(p.Rows.acknowledged)))
	if err != nil {
		return 0, err
	}
	count, err := p.insist(ctx, h, countLost, map[string]string{"acknowledged": string(ids)})
	if err == nil {
		lost, err = strconv.Atoi(strings.TrimSpace(count))
	}
	if err != nil {
		return 0, fmt.Errorf("counting the rows: %w", err)
	}
	return lost, p.Drop(ctx, h)
}

// Drop drops the table. The password must be there.
func (p *Probe) Drop(ctx context.Context, h modules.Host) error {
	if _, err := p.insist(ctx, h, dropRows, nil); err != nil {
		return modules.Hint(fmt.Errorf("dropping the schema pgrun_drill of the database postgres: %w", err),
			"the next drill replaces it; or drop it on the leader")
	}
	return nil
}

// insist runs SQL on the server that takes writes, again if that has just changed.
func (p *Probe) insist(ctx context.Context, h modules.Host, text string, values map[string]string) (string, error) {
	for end := time.Now().Add(countingDeadline); ; {
		script := p.script(p.Endpoints[0], text)
		script.Values = values
		result, err := h.Exec(ctx, script.Command())
		if err == nil {
			return string(result.Stdout), nil
		}
		if time.Now().After(end) {
			return "", said(err)
		}
		if err := modules.Pause(ctx, time.Second); err != nil {
			return "", err
		}
	}
}

// said returns what psql said. Its arguments would not help the reader.
func said(err error) error {
	var exit *modules.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	line, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(exit.Stderr), "psql: error: "), "\n")
	return errors.New(line)
}

// Application returns where an application connects: to the address that the balancers share,
// or to whichever balancer answers, or to the members.
func Application(v *runner.View) Endpoint {
	var hosts, ports []string
	pooled := false
	for _, p := range v.Group("balancers") {
		door, ok := p.Door(runner.DoorWrites)
		if !ok || door.Rank < 0 {
			continue
		}
		host, port := door.Address.String(), strconv.Itoa(door.Port)
		if pooled = door.Rank > 0; door.Shared {
			return Endpoint{Name: host + ":" + port, Hosts: host, Ports: port, Pooled: pooled}
		}
		hosts, ports = append(hosts, host), append(ports, port)
	}
	if len(hosts) == 0 {
		return Endpoints(v)[0]
	}
	return Endpoint{Name: "the balancers", Hosts: strings.Join(hosts, ","), Ports: strings.Join(ports, ","),
		Pooled: pooled}
}
