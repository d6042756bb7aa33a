package probe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Watch measures the write outage while a member is out of service.
type Watch struct {
	*Probe
	Longest   time.Duration // longest outage through any one endpoint
	IsOngoing bool          // the change failed, and clients could not write when the watch ended
	Unwatched []string      // endpoints that already rejected writes before the change, or that were skipped
	// SkipsCutOff skips an endpoint once this host's packets no longer reach it. That says nothing about its clients,
	// unless the change affects the endpoint's own host.
	SkipsCutOff bool
	// ExpectsPause is for a change that begins by pausing the poolers. In its first seconds the probe opens no
	// connections to them: those logins would compete with the change, and then with the clients that resume.
	ExpectsPause bool
}

// During wraps a module so that the probe writes through every endpoint during its change. The change is complete once
// all endpoints accept writes again.
func (w *Watch) During(m modules.Module) modules.Module { return watchedModule{m, w} }

type watchedModule struct {
	modules.Module
	watch *Watch
}

// Check calls the wrapped module's Check and makes the resulting change measure the write outage.
func (w watchedModule) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	change, err := w.Module.Check(ctx, r)
	if err != nil || change == nil {
		return nil, err
	}
	apply := change.Apply
	change.Deadline += resumeDeadline
	change.Apply = func(ctx context.Context, h modules.Host) error {
		return w.watch.measureOutage(ctx, h, func() error { return apply(ctx, h) })
	}
	return change, nil
}

func (w *Watch) measureOutage(ctx context.Context, h modules.Host, do func() error) error {
	logOut, err := w.logIn(ctx, h)
	if err != nil {
		return err
	}
	defer logOut()
	w.Unwatched = nil
	endpoints := slices.DeleteFunc(outermostEndpoints(w.Endpoints), func(e Endpoint) bool {
		isCutOff := w.isCutOff(ctx, h, e)
		if isCutOff {
			w.Unwatched = append(w.Unwatched, e.Name)
		}
		return isCutOff
	})
	before, closed := w.writeToAll(ctx, h, endpoints)
	w.Unwatched = append(w.Unwatched, slices.Sorted(maps.Keys(closed))...)
	endpoints = slices.DeleteFunc(endpoints, func(e Endpoint) bool { return closed[e.Name] != nil })

	writing, stop := context.WithCancel(ctx)
	var group sync.WaitGroup
	var streams []*stream
	for _, e := range endpoints {
		s := newStream(e, len(endpoints))
		streams = append(streams, s)
		group.Go(func() {
			defer close(s.disconnected)
			s.steady = w.writePersistent(writing, h, e)
		})
	}
	// Write again for a fresh baseline if the successful writes finished long before the others failed. Before a pause,
	// that also gives the persistent connections the time to log in.
	if len(closed) > 0 || slices.ContainsFunc(endpoints, w.willPause) {
		before, _ = w.writeToAll(ctx, h, endpoints)
	}
	for _, s := range streams {
		s.began, s.before = time.Now(), before[s.Name]
		group.Go(func() {
			if w.willPause(s.Endpoint) {
				s.sitOutPause(writing)
			}
			s.writeLoop(writing, func() (float64, error) { return w.sendWrite(writing, h, s.Endpoint) })
		})
		group.Go(func() { s.watchLink(writing, func() bool { return w.isCutOff(writing, h, s.Endpoint) }) })
	}
	if err = do(); err == nil {
		err = waitForWrites(ctx, streams)
	}
	end := time.Now()
	stop()
	group.Wait()
	w.recordOutage(streams, end, err == nil)
	return err
}

func (w *Watch) willPause(e Endpoint) bool { return w.ExpectsPause && e.Pooled }

// recordOutage takes the results of streams that have ended. Unless clients are known to write again, the time since
// their last write counts too.
func (w *Watch) recordOutage(streams []*stream, end time.Time, hasResumed bool) {
	w.IsOngoing = false
	for _, s := range streams {
		if s.isCutOff.Load() {
			w.Unwatched = append(w.Unwatched, s.Name)
			continue
		}
		w.Longest = max(w.Longest, s.maxOutage())
		if silence := end.Sub(s.lastAcknowledged()); !hasResumed && len(s.attempts) > 0 && silence > haproxyHold {
			w.Longest, w.IsOngoing = max(w.Longest, silence), true
		}
	}
}

// isCutOff reports whether an endpoint is skipped. A balancer accepts or refuses a connection at once, with or without
// a leader.
func (w *Watch) isCutOff(ctx context.Context, r modules.Reader, e Endpoint) bool {
	if !w.SkipsCutOff || e.Name == membersEndpoint {
		return false
	}
	_, err := r.Get(ctx, modules.Request{URL: "tcp://" + net.JoinHostPort(e.Hosts, e.Ports), Deadline: linkTimeout})
	return neterr.HostGone(err) && ctx.Err() == nil
}

// outermostEndpoints omits a balancer port that is behind a pooler, since writes to the pooler pass through it too.
// That reduces the load, because probing one endpoint starts several psql processes a second.
func outermostEndpoints(all []Endpoint) []Endpoint {
	return slices.DeleteFunc(slices.Clone(all), func(e Endpoint) bool {
		return !e.Pooled && slices.ContainsFunc(all, func(other Endpoint) bool {
			return other.Pooled && other.Hosts == e.Hosts
		})
	})
}

const (
	// haproxyHold is how long HAProxy holds a client's connection after the server goes down. The hold may start shortly
	// before or after the new leader takes over, so two clients' outages can differ by up to this much.
	haproxyHold = time.Second
	// retrySlack is the measurement's tolerance: a client whose write failed is assumed to retry when the probe's next
	// write starts, give or take this much.
	retrySlack = 150 * time.Millisecond
)

// attempt is one write.
type attempt struct {
	began, ended time.Time // ended is zero while it is in flight
	at           float64   // commit time in seconds, by the server's clock; 0 if unknown
	err          error
	since        time.Time // when the simulated client last had a write acknowledged
	held         bool      // HAProxy held it, and it was then acknowledged
}

func (a *attempt) wasAcknowledged() bool { return a.err == nil && !a.ended.IsZero() }

// wasRefused reports whether an attempt failed because of the server. If another write was acknowledged meanwhile, the
// failure is attributed to a slow psql instead.
func (a *attempt) wasRefused(all []*attempt) bool {
	return a.err != nil && !slices.ContainsFunc(all, func(other *attempt) bool {
		return other.wasAcknowledged() && other.ended.After(a.began) && other.ended.Before(a.ended)
	})
}

// longestOutage returns the longest outage for a client that writes at the worst moment and retries as soon as that
// write fails. Other clients may have seen an outage that is up to a second shorter. The attempts must be in order of
// start time.
//
// On a busy machine psql is slow to start, whereas a connected client writes immediately. An outage is therefore
// measured from the last acknowledgement of any earlier attempt, even if that acknowledgement arrived after the current
// attempt started. As long as acknowledgements keep arriving there is no outage, however long each attempt takes.
func longestOutage(began time.Time, attempts []*attempt) (longest time.Duration) {
	last := began
	for i, a := range attempts {
		a.since = last
		unlucky := last
		for _, other := range attempts[:i] {
			if other.ended.Sub(a.began).Abs() > retrySlack {
				continue
			}
			if other.wasRefused(attempts) { // its client tries again
				a.since = minTime(a.since, other.since)
			} else if other.held { // a client that wrote a moment earlier may have failed
				unlucky = minTime(unlucky, other.since)
			}
		}
		if !a.wasAcknowledged() {
			continue
		}
		longest = max(longest, a.ended.Sub(minTime(a.since, unlucky)))
		a.held = a.ended.Sub(a.began) >= haproxyHold && a.ended.Sub(last) >= haproxyHold
		if a.ended.After(last) {
			last = a.ended
		}
	}
	return longest
}

func minTime(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// MakeRows is the SQL that the leader runs to create the table for Rows. Only the probe's role can use the table. The
// probe owns its schema and drops it afterwards.
const MakeRows = `DROP SCHEMA IF EXISTS pgrun_drill CASCADE;
CREATE SCHEMA pgrun_drill AUTHORIZATION ` + pgusers.Probe + `;
CREATE TABLE pgrun_drill.written AS SELECT pg_catalog.gen_random_uuid() AS id WITH NO DATA;
ALTER TABLE pgrun_drill.written OWNER TO ` + pgusers.Probe + `;
`

const (
	// writeRow inserts one row in its own transaction. psql prints the row only after the server has acknowledged the
	// commit.
	writeRow = "INSERT INTO pgrun_drill.written SELECT pg_catalog.gen_random_uuid() RETURNING id, " +
		"extract(epoch FROM pg_catalog.clock_timestamp())"

	countLost = `SELECT pg_catalog.count(*) FROM pg_catalog.json_array_elements_text(:'acknowledged'::pg_catalog.json) a
  WHERE NOT EXISTS (SELECT FROM pgrun_drill.written w WHERE w.id OPERATOR(pg_catalog.=) a::pg_catalog.uuid);
`
	dropRows = "DROP SCHEMA pgrun_drill CASCADE;\n"

	// countingDeadline allows for servers that have just been promoted or demoted.
	countingDeadline = 30 * time.Second
)

// Rows tracks the rows that a probe inserts instead of dummy records. Every acknowledged row must still exist
// afterwards, whichever member is the leader then.
type Rows struct {
	mu           sync.Mutex
	acknowledged map[string]bool
}

var rowID = regexp.MustCompile(`(?m)^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// recordIDs records the row IDs that psql printed.
func (r *Rows) recordIDs(result *modules.Result) {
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

// Acknowledged returns the number of acknowledged rows.
func (r *Rows) Acknowledged() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.acknowledged)
}

// Lost returns how many acknowledged rows are missing, and drops the drill's table.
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
	count, err := p.execWithRetry(ctx, h, countLost, map[string]string{"acknowledged": string(ids)})
	if err == nil {
		lost, err = strconv.Atoi(strings.TrimSpace(count))
	}
	if err != nil {
		return 0, fmt.Errorf("cannot count the drill's rows: %w", err)
	}
	return lost, p.Drop(ctx, h)
}

// Drop drops the table that a drill writes to. The password file must already exist.
func (p *Probe) Drop(ctx context.Context, h modules.Host) error {
	if _, err := p.execWithRetry(ctx, h, dropRows, nil); err != nil {
		return modules.Hint(fmt.Errorf("cannot drop the schema pgrun_drill of the database postgres: %w", err),
			"drop the schema on the leader, or let the next drill replace it")
	}
	return nil
}

// execWithRetry runs SQL on the primary, and retries in case the primary has just changed.
//
// Bounded: the drill has waited for the primary, and its table has a few thousand rows.
func (p *Probe) execWithRetry(ctx context.Context, h modules.Host, text string, values map[string]string) (string,
	error) {
	for end := time.Now().Add(countingDeadline); ; {
		script := p.psqlScript(p.Endpoints[0], text)
		script.Values = values
		result, err := h.Exec(ctx, script.Command())
		if err == nil {
			return string(result.Stdout), nil
		}
		if time.Now().After(end) {
			return "", psqlError(err)
		}
		if err := modules.Pause(ctx, time.Second); err != nil {
			return "", err
		}
	}
}

// psqlError reduces an error to psql's own message. The command line would not help the reader.
func psqlError(err error) error {
	var exit *modules.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	line, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(exit.Stderr), "psql: error: "), "\n")
	return errors.New(line)
}

// Application returns the endpoint that an application would use: the virtual IP, or else any balancer that responds,
// or else the members.
func Application(v *runner.View) Endpoint {
	var hosts, ports []string
	pooled := false
	for _, p := range v.Group("balancers") {
		endpoint, ok := p.Door(runner.DoorWrites)
		if !ok || endpoint.Rank < 0 {
			continue
		}
		host, port := endpoint.Address.String(), strconv.Itoa(endpoint.Port)
		if pooled = endpoint.Rank > 0; endpoint.Shared {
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
