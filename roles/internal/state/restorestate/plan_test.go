package restorestate_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const key = "/pgrun/orders/restore"

// host reaches an etcd in memory.
type host struct {
	modules.Host
	*etcdtest.Cluster
	loses int // how many of the next responses are lost
}

func (h *host) Send(ctx context.Context, r modules.Request) (*modules.Response, error) {
	response, err := h.Cluster.Send(ctx, r)
	if h.loses > 0 {
		h.loses--
		return nil, errors.New("connection reset")
	}
	return response, err
}

func (h *host) Get(ctx context.Context, r modules.Request) (*modules.Response, error) {
	return h.Send(ctx, r)
}

func threeMembers(t *testing.T, stored string) (*host, *runner.Observer) {
	t.Helper()
	c := roletest.Cluster{Name: "orders", Registry: runner.Registry{
		{Name: "pki", New: pki.New}, {Name: "etcd", Group: "etcd", New: etcd.New, Reads: []string{"pki"}},
	}}
	for _, n := range []string{"1", "2", "3"} {
		c.Hosts = append(c.Hosts, roletest.Host{Name: "db" + n, Address: "10.0.0." + n, Groups: []string{"etcd", "postgres"}})
	}
	h := &host{Cluster: etcdtest.New(etcdtest.Three("db1", "db2", "db3")...)}
	if stored != "" {
		h.Put(key, stored, 0)
	}
	return h, c.Observer(t, "db1", "etcd", h)
}

func readPlan(t *testing.T, h *host, o *runner.Observer) *restorestate.Plan {
	t.Helper()
	p, err := restorestate.Read(t.Context(), h.Send, o.View)
	if err != nil || p == nil {
		t.Fatalf("%v, %v", p, err)
	}
	return p
}

// A former release stored the plan alone. It can be continued and ended, and that release still reads what is written.
func TestAFormerReleasesPlanBecomesProcedureState(t *testing.T) {
	const former = `{"host":"db1","target":"noon","began":"2026-11-20T10:00:00Z","led":true`
	const goOn = "the cluster is being restored (noon), and that has not finished: " +
		"run restore.yml again with the same variables to resume it"
	for more, want := range map[string]struct{ step, refusal string }{
		`}`:                                 {"prepare", goOn + "; or roll it back: `pgrun restore-undo.yml`"},
		`,"replaced":true}`:                 {"restore", goOn},
		`,"replaced":true,"followed":true}`: {"finish", ""},
	} {
		h, o := threeMembers(t, former+more)
		for _, when := range []string{"as it was left", "written again"} {
			j, err := etcd.New().(platform.JournalKeeper).Journal(t.Context(), o, true)
			if err != nil || j.Procedure != "restore" || j.Step != want.step {
				t.Fatalf("%s: %+v, %v", when, j, err)
			}
			got := ""
			if err := restorestate.Refuse(t.Context(), h.Send, o.View); err != nil {
				got = err.Error()
			}
			var plan restorestate.Plan
			err = json.Unmarshal([]byte(h.Value(key)), &plan)
			if text, _ := json.Marshal(plan); err != nil || string(text) != former+more || got != want.refusal {
				t.Errorf("%s: refused with %q; etcd has %s", when, got, h.Value(key))
			}
			if err := readPlan(t, h, o).Write(t.Context(), h, o.View); err != nil ||
				!strings.Contains(h.Value(key), `"journal"`) {
				t.Errorf("%s: %v, %s", when, err, h.Value(key))
			}
		}
		if err := restorestate.DeletePlan(t.Context(), h, o.View); err != nil || len(h.Keys()) > 0 {
			t.Errorf("%v, %q", err, h.Keys())
		}
	}
}

func TestAPlanThatIsOutOfDateIsNotWritten(t *testing.T) {
	h, o := threeMembers(t, "")
	o.Given = map[string]string{"latest": "true", "consent": "orders"}
	first := restorestate.Plan{Host: "db1", Target: "all", Began: time.Now()}
	if err := first.Begin(t.Context(), h, o); err != nil {
		t.Fatal(err)
	}
	err := restorestate.Look(t.Context(), h.Send, o.View)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "`pgrun restore.yml -e latest=true`") {
		t.Errorf("the advice: %v", err)
	}
	stale := readPlan(t, h, o)
	first.Halted, h.loses = true, 1
	if err := first.Write(t.Context(), h, o.View); err != nil {
		t.Errorf("after an answer that was lost: %v", err)
	}
	for name, p := range map[string]*restorestate.Plan{"read before": stale, "another restore": {Host: "db2"}} {
		if err := p.Write(t.Context(), h, o.View); !runner.IsRefused(err) || !readPlan(t, h, o).Halted {
			t.Errorf("%s: %v, %s", name, err, h.Value(key))
		}
	}
	if err := restorestate.DeletePlan(t.Context(), h, o.View); err != nil {
		t.Fatal(err)
	}
	if err := first.Write(t.Context(), h, o.View); !runner.IsRefused(err) || h.Value(key) != "" {
		t.Errorf("after the end: %v, %s", err, h.Value(key))
	}
}

func TestARestoreLeavesAnotherProceduresStateAlone(t *testing.T) {
	const other = `{"journal":{"procedure":"move","step":"pack"}}`
	h, o := threeMembers(t, other)
	if p, err := restorestate.Read(t.Context(), h.Send, o.View); p != nil || err != nil {
		t.Errorf("read %+v, %v", p, err)
	}
	begun := (&restorestate.Plan{Host: "db1"}).Begin(t.Context(), h, o)
	if err := restorestate.DeletePlan(t.Context(), h, o.View); err != nil || !runner.IsRefused(begun) ||
		h.Value(key) != other {
		t.Errorf("begun: %v; ended: %v; %s", begun, err, h.Value(key))
	}
}
