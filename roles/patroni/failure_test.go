package patroni_test

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	initdbFails = `INFO: trying to bootstrap a new cluster
initdb: error: invalid locale name "de_DE.UTF-8"
patroni.exceptions.PatroniFatalException: Failed to bootstrap cluster
patroni.service: Main process exited, code=exited, status=1/FAILURE
patroni.service: Failed with result 'exit-code'.`
	copyEnds  = "\nERROR: Error when fetching backup: pg_basebackup exited with code=1"
	noFolder  = `pg_basebackup: error: could not create directory "/srv/ts2": Permission denied`
	noLogin   = `pg_basebackup: error: connection to server at "10.0.0.11", port 5432 failed: FATAL:  no pg_hba.conf entry`
	noRestore = "ERROR: [075]: no backup set found to restore\nERROR: Error creating replica using method from_backup"
	copyDone  = "INFO: replica has been created using basebackup"
	crash     = `FATAL:  directory "/srv/ts2/x" does not exist
LOG:  startup process (PID 7) exited with exit code 1`
	noWAL = "FATAL:  could not receive data from WAL stream: " +
		"ERROR:  requested WAL segment 000000010000000000000004 has already been removed"
	noPassword = `FATAL:  could not connect to the primary server: password authentication failed for user "replicator"`
)

// repeatedLog is a message that is logged every five seconds during an interval.
type repeatedLog struct {
	text     string
	from, to int
}

// linesBetween returns the lines logged in a time span. The interval's seconds are relative to zero.
func (r repeatedLog) linesBetween(zero, since time.Time, prefix func(time.Time) string) string {
	var text strings.Builder
	for second := r.from; second <= r.to && r.text != ""; second += 5 {
		if at := zero.Add(time.Duration(second) * time.Second); !at.Before(since) && !at.After(time.Now()) {
			for line := range strings.Lines(r.text + "\n") {
				text.WriteString(prefix(at) + line)
			}
		}
	}
	return text.String()
}

// failingMember is db2's state and log. The state "" means that Patroni does not respond.
type failingMember struct {
	state   string
	heals   int // the second from which it streams; 0 is never
	journal []repeatedLog
	log     repeatedLog
}

func (a failingMember) applyTo(m *machine) {
	zero := time.Now()
	m.Answer(func(c modules.Command) (text string, err error) {
		var since float64
		if at, ok := strings.CutPrefix(c.Argv[len(c.Argv)-1], "--since=@"); ok {
			since, err = strconv.ParseFloat(at, 64)
		}
		for _, r := range a.journal {
			text += r.linesBetween(zero, time.UnixMicro(int64(since*1e6)), func(time.Time) string { return "" })
		}
		return text, err
	}, "journalctl")
	m.Put("/var/log/postgresql/postgresql-Sat.log", "")
	m.Answer(func(modules.Command) (string, error) {
		return a.log.linesBetween(zero, time.Time{}, func(at time.Time) string {
			return at.UTC().Format("2006-01-02 15:04:05.000 UTC [7] ")
		}), nil
	}, "tail")
	m.Serve("POST", "http://10.0.0.12:8008/reinitialize", 200, "")
	m.Serve("GET", "http://10.0.0.11:8008/patroni", 200, `{"state":"running","role":"primary"}`)
	for _, host := range []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"} {
		m.Serve("GET", "http://"+host+":8008/cluster", 200, `{"members":[{"name":"db1","role":"leader","state":"running"},
{"name":"db2","role":"replica","state":"`+a.state+`"},{"name":"db3","role":"quorum_standby","state":"streaming"}]}`)
	}
	m.Serve("GET", "http://10.0.0.12:8008/patroni", 200, `{"role":"replica","state":"`+a.state+`"}`)
	if a.state == "" {
		m.Handle("GET", "http://10.0.0.12:8008/*", func(modules.Request) (*modules.Response, error) { return nil, io.EOF })
	}
	if a.heals > 0 {
		time.AfterFunc(time.Duration(a.heals)*time.Second, func() { m.serve("db1") })
	}
}

func TestAWaitEndsWithItsCause(t *testing.T) {
	const copying = "creating replica"
	for name, c := range map[string]struct {
		failingMember
		reinit bool
		cause  string // "" is success
		within int    // seconds
		warned bool
	}{
		"initdb fails": {failingMember: failingMember{journal: []repeatedLog{{initdbFails, 2, 200}}},
			cause: `initdb: error: invalid locale name "de_DE.UTF-8"`, within: 15},
		"a step of initdb fails": {
			failingMember: failingMember{journal: []repeatedLog{{strings.Replace(initdbFails, "\n", "\na step ... ", 1), 2,
				200}}},
			cause: "a step ... initdb: error: ", within: 15},
		"initdb was repaired": {failingMember: failingMember{heals: 30, journal: []repeatedLog{{initdbFails, -300, 1}}},
			within: 35},
		"a copy fails": {failingMember: failingMember{state: copying, journal: []repeatedLog{{noFolder + copyEnds, 2, 200}}},
			cause: noFolder, within: 15},
		"the copy of reinit fails": {failingMember: failingMember{state: copying,
			journal: []repeatedLog{{noFolder + copyEnds, 2, 200}}},
			reinit: true, cause: noFolder, within: 15},
		"pgrun's method fails": {failingMember: failingMember{state: copying,
			journal: []repeatedLog{{noFolder + "\nERROR: Error creating replica using method from_leader: x", 2, 200}}},
			cause: noFolder, within: 15},
		"a copy waits": {failingMember: failingMember{state: copying,
			journal: []repeatedLog{{"pgrun: the copy waits: no room", 2, 200}}}, cause: "db2 waits: no room", within: 15},
		"a copy goes on": {failingMember: failingMember{state: copying,
			journal: []repeatedLog{{"pgrun: the copy waits: no room", 2, 2}, {"pgrun: the copy comes from", 5, 5}}},
			within: 95, warned: true},
		"both methods fail": {
			failingMember: failingMember{state: copying, journal: []repeatedLog{{noRestore + "\n" + noFolder + copyEnds, 2,
				200}}},
			cause: "no backup set found to restore; " + noFolder, within: 15},
		"a long copy has started over": {failingMember: failingMember{state: copying,
			journal: []repeatedLog{{noFolder + copyEnds, 50, 50}}},
			cause: noFolder, within: 95},
		"the leader refuses for good": {failingMember: failingMember{state: copying,
			journal: []repeatedLog{{noLogin + copyEnds, 2, 200}}},
			cause: noLogin, within: 70},
		"the leader refuses from late on": {
			failingMember: failingMember{state: copying, journal: []repeatedLog{{noLogin + copyEnds, 80, 200}}}, cause: noLogin,
			within: 121},
		"the leader refuses at first": {
			failingMember: failingMember{state: copying, journal: []repeatedLog{{noLogin + copyEnds, 2, 40}}}, within: 95,
			warned: true},
		"only pgBackRest fails": {
			failingMember: failingMember{state: copying, journal: []repeatedLog{{noRestore, 2, 20}}}, within: 95, warned: true},
		"a copy was repaired": {failingMember: failingMember{state: copying,
			journal: []repeatedLog{{noFolder + copyEnds, -300, -1}}},
			reinit: true, within: 95, warned: true},
		"the recovery fails": {failingMember: failingMember{state: "starting", log: repeatedLog{crash, 2, 200}},
			cause: `PostgreSQL does not start; the server logged: directory "/srv/ts2/x" does not exist`, within: 20},
		"a repaired recovery": {failingMember: failingMember{state: "starting", heals: 40, log: repeatedLog{crash, -300, 1}},
			within: 45},
		"it cannot log in to stream": {failingMember: failingMember{state: "running", log: repeatedLog{noPassword, 2, 200}},
			cause: "password authentication failed", within: 121},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, in := newMachine(t, "db1"), fastLoopCluster(nil)
				in.Patience = 2 * time.Minute
				apply(t, in, "db2", m, false)
				c.applyTo(m)
				do := in.Role(t, "db2", "patroni").Apply
				if c.reinit {
					do = in.Action(t, "db2", "patroni", "reinit").Do
				}
				target, steps := in.Target(t, "db2", "patroni", m, false)
				began := time.Now()
				err := do(platform.WithBegan(t.Context(), began), target)
				if (err == nil) != (c.cause == "") || !strings.Contains(fmt.Sprint(err), c.cause) {
					t.Errorf("it ended with %v, want %q", err, c.cause)
				}
				if took := time.Since(began); took > time.Duration(c.within)*time.Second {
					t.Errorf("it took %s", took)
				}
				if warned := fmt.Sprint(steps.Warnings()); strings.Contains(warned, "db2 is still cloning") != c.warned {
					t.Errorf("it warned %s", warned)
				}
			})
		})
	}
}

// The wait for a leader is aborted only if no member's server starts.
func TestAWaitForALeaderEndsWhenNoServerStarts(t *testing.T) {
	for others, want := range map[string]string{"start failed": "PostgreSQL does not start",
		"starting": "timed out after 1m"} {
		synctest.Test(t, func(t *testing.T) {
			m, in := newMachine(t, "db1"), fastLoopCluster(nil)
			in.Patience = time.Minute
			apply(t, in, "db2", m, false)
			for host, state := range map[string]string{"10.0.0.11": others, "10.0.0.12": "start failed", "10.0.0.13": others} {
				m.Serve("GET", "http://"+host+":8008/cluster", 200, `{"members":[]}`)
				m.Serve("GET", "http://"+host+":8008/patroni", 200, `{"role":"replica","state":"`+state+`"}`)
			}
			if _, err := in.Apply(t, "db2", "patroni", m, false); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("the others are %s: %v", others, err)
			}
		})
	}
}

func TestStatusNamesALastingCause(t *testing.T) {
	const copying, none = "creating replica", "db2 has logged no persistent failure: wait"
	for name, c := range map[string]struct {
		failingMember
		want string
	}{
		"initdb": {failingMember{journal: []repeatedLog{{initdbFails, -60, 0}}}, "invalid locale name"},
		"a copy": {failingMember{state: copying, journal: []repeatedLog{{noFolder + copyEnds, -600, -600}}},
			noFolder},
		"a refused copy":   {failingMember{state: copying, journal: []repeatedLog{{noLogin + copyEnds, -60, 0}}}, noLogin},
		"refused long ago": {failingMember{state: copying, journal: []repeatedLog{{noLogin + copyEnds, -600, -100}}}, none},
		"a recovery": {failingMember{state: "starting", log: repeatedLog{crash, -60, 0}},
			`"/srv/ts2/x" does not exist`},
		"a former recovery": {failingMember{state: "starting", log: repeatedLog{crash, -600, -300}}, none},
		"a lost slot": {failingMember{state: "running", log: repeatedLog{noWAL, -60, 0}},
			"pgrun reinit.yml -e host=db2"},
		"WAL that cannot be replayed": {
			failingMember{state: "running", log: repeatedLog{"LOG:  invalid magic number 0000 in WAL segment 3", -60, 0}},
			"keeps logging: invalid magic number 0000 in WAL segment 3: if this persists, to reinitialize",
		},
		"a former lost slot": {failingMember{state: "running", log: repeatedLog{noWAL, -600, -300}}, none},
		"a password": {failingMember{state: "running", log: repeatedLog{noPassword, -60, 0}},
			"password authentication"},
		"copied since": {
			failingMember{state: "starting", journal: []repeatedLog{{noFolder + copyEnds, -60, -10}, {copyDone, -5, -5}}}, none},
	} {
		t.Run(name, func(t *testing.T) {
			m, in := newMachine(t, "db1"), threeMembers(nil)
			apply(t, in, "db2", m, false)
			c.applyTo(m)
			var said string
			for _, host := range []string{"db2", "db3"} {
				s, err := in.Action(t, host, "patroni", "status").Show(t.Context(), in.Observer(t, host, "patroni", m))
				said += fmt.Sprintln(roletest.Causes(s), roletest.Faults(s), err)
			}
			if !strings.Contains(said, c.want) || strings.Contains(said, "wait") != (c.want == none) {
				t.Errorf("want %q in\n%s", c.want, said)
			}
		})
	}
}

func TestOnlyLinesOfThisRunExplainASetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "db1")
		apply(t, fastLoopCluster(nil), "db1", m, false)
		failingMember{journal: []repeatedLog{{initdbFails, -60, -1}, {"WARNING: Removing integer parameter", 1,
			1}}}.applyTo(m)
		m.serve("db1")
		m.server.drops = "maintenance_work_mem"
		in := fastLoopCluster(map[string]string{"postgres": "parameters: {maintenance_work_mem: 1PB}"})
		target, _ := in.Target(t, "db1", "patroni", m, false)
		said := fmt.Sprint(in.Role(t, "db1", "patroni").Apply(platform.WithBegan(t.Context(), time.Now()), target))
		if !strings.Contains(said, "Removing integer parameter") || strings.Contains(said, "Failed to bootstrap") {
			t.Error(said)
		}
	})
}
