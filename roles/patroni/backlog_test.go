package patroni_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// replayer is a replica that begins some MB behind, and replays some MB a second. The zero value keeps up.
type replayer struct{ behind, rate float64 }

// busyScene is a cluster whose leader db1 writes 50 MB of WAL a second, and an action on it.
type busyScene struct {
	host, action, to, force string
	db2, db3                replayer
	unfit                   string
	unarchived              int
	backup, checkpoint      time.Duration
	maxOutage               time.Duration
}

func (s busyScene) serve(m *machine) {
	began := time.Now()
	for i, r := range []replayer{{}, s.db2, s.db3} {
		m.Handle("GET", fmt.Sprintf("http://10.0.0.1%d:8008/patroni", i+1), func(modules.Request) (*modules.Response, error) {
			seconds := time.Since(began).Seconds()
			end := 1e12 + 50e6*seconds
			replayed := end - 30e6
			if r.behind > 0 {
				replayed = min(replayed, 1e12+1e6*(r.rate*seconds-r.behind))
			}
			fields := fmt.Sprintf(`"replica","xlog":{"received_location":%.0f,"replayed_location":%.0f}`, end-20e6, replayed)
			if i == 0 {
				fields = fmt.Sprintf(`"primary","xlog":{"location":%.0f},"replication":[%s]`, end, sendersOf("db1"))
			}
			return &modules.Response{Status: 200, Body: []byte(`{"state":"running","timeline":1,"role":` + fields + "}")}, nil
		})
		const replica = `"role":"quorum_standby","state":"streaming","timeline":1,"lag":31000000}`
		m.Serve("GET", fmt.Sprintf("http://10.0.0.1%d:8008/cluster", i+1), 200, `{"members":[{"name":"db1","role":"leader",`+
			`"state":"running","timeline":1},{"name":"db2",`+replica+`,{"name":"db3",`+replica+"]}")
	}
	for i := range s.unarchived {
		m.Put(fmt.Sprintf("%s/pg_wal/archive_status/00000001%016X.ready", m.server.config.PostgreSQL.DataDir, i+1), "")
	}
	m.Answer(func(c modules.Command) (string, error) {
		switch script := string(c.Stdin); {
		case strings.Contains(script, "pgBackRest [backup]") && time.Since(began) < s.backup:
			return fmt.Sprint(time.Now().Unix()), nil
		case strings.Contains(script, "CHECKPOINT"):
			time.Sleep(s.checkpoint)
		case !strings.Contains(script, "write probe"):
			return m.psql(c)
		}
		return "", nil
	}, "/usr/lib/postgresql/17/bin/psql")
}

// run returns the action's request to Patroni, which then fails, and when it came.
func (s busyScene) run(t *testing.T) (request string, after time.Duration, err error) {
	host := cmp.Or(s.host, "db1")
	m, in := newMachine(t, "db1"), threeMembers(nil)
	apply(t, in, host, m, false)
	s.serve(m)
	began := time.Now()
	for _, url := range []string{"http://10.0.0.11:8008/switchover", "http://10.0.0.12:8008/restart"} {
		m.Handle("POST", url, func(r modules.Request) (*modules.Response, error) {
			request, after = string(r.Body), time.Since(began)
			return nil, fmt.Errorf("%s ends the test", url)
		})
	}
	in.Given = map[string]string{"to": s.to, "force": s.force}
	target, _ := in.Target(t, host, "patroni", m, false)
	target.MaxOutage.IsSet, target.MaxOutage.Max = s.maxOutage > 0, s.maxOutage
	ctx := t.Context()
	target.Controller = consult.Fake(func(_ context.Context, r consult.Request) ([]queries.Objection, error) {
		if r.Name != string(queries.Fitness) {
			return nil, nil
		}
		return []queries.Objection{{Host: s.unfit, Value: runner.Refusing("it hangs")}}, nil
	})
	action := in.Action(t, host, "patroni", cmp.Or(s.action, "switchover"))
	if err := action.Gate(ctx, target.Observer); err != nil {
		t.Errorf("a lag of 0.4 s is refused: %v", err)
	}
	err = action.Do(ctx, target)
	return request, after, err
}

func TestMaintenanceWaitsForTheWorkThatIsLeft(t *testing.T) {
	const either, toDB2, toDB3, restart = `{"leader":"db1"}`, `"candidate":"db2"`, `"candidate":"db3"`, "{}"
	slow, frozen := replayer{behind: 9060, rate: 60}, replayer{behind: 1000}
	for name, c := range map[string]struct {
		scene            busyScene
		request, refusal string
		after            time.Duration
	}{
		"all keep up":          {request: either},
		"one is slow":          {scene: busyScene{db2: slow}, request: toDB3},
		"one is unfit":         {scene: busyScene{unfit: "db2"}, request: toDB3},
		"the named is slow":    {scene: busyScene{db2: slow, to: "db2"}, request: toDB2, after: 15 * time.Minute},
		"both are frozen":      {scene: busyScene{db2: frozen, db3: frozen, force: "true"}, refusal: "50 MB/s are added"},
		"the archiver stands":  {scene: busyScene{unarchived: 62}, refusal: "WAL to archive does not shrink"},
		"a backup runs":        {scene: busyScene{backup: time.Hour}, request: either, after: time.Hour},
		"both are accepted":    {scene: busyScene{unarchived: 62, backup: time.Hour, force: "true"}, request: either},
		"checkpoints are slow": {scene: busyScene{checkpoint: time.Minute, maxOutage: time.Minute}, refusal: "--max-outage"},
		"restart beside a backup": {scene: busyScene{host: "db2", action: "restart", force: "true", backup: time.Hour},
			request: restart, after: time.Hour},
		"restart of the last candidate": {scene: busyScene{host: "db2", action: "restart", db3: slow},
			request: restart, after: 15 * time.Minute},
		"restart as a cure": {scene: busyScene{host: "db2", action: "restart", db2: frozen, db3: frozen}, request: restart},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				request, after, err := c.scene.run(t)
				if runner.IsRefused(err) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) ||
					(request == "") != (c.request == "") || !strings.Contains(request, c.request) ||
					after < c.after || after > c.after+20*time.Second {
					t.Errorf("requested %q after %s: %v", request, after, err)
				}
			})
		})
	}
}
