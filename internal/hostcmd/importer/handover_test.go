package importer

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/pgclient/pgtest"
	"github.com/pgrun/pgrun/modules/quote"
)

// fakePair is a source and a new cluster with a verified copy of the database app.
type fakePair struct {
	mu            sync.Mutex
	source, local fakeSide
	events        []string // the statements that decide who accepts writes
	watched       facts    // the name of each event, by a part of its statement
	request       Request
}

type fakeSide struct {
	name      string
	listener  net.Listener
	isBlocked bool
	// answers are by a part of the query. Those of inOutage come first while both sides are blocked.
	answers, inOutage facts
	arrival           time.Time // of the marker in the outage
	// failsOnce is a part of the statement that fails the first time, with the SQLSTATE failure.
	failsOnce, failure string
}

const (
	askedClients    = "AS canBeEnded"
	askedWorker     = "last_msg_receipt_time"
	askedMarker     = "WHERE token"
	askedExists     = "datconnlimit"
	askedSubscribed = "SELECT true FROM pg_catalog.pg_subscription WHERE"
	askedUnblock    = "'bar') found"
	sendsMarker     = "INSERT INTO pgrun_import." + Reverse
)

func startFakePair(t *testing.T) *fakePair {
	p := &fakePair{source: fakeSide{name: "source"}, local: fakeSide{name: "local", isBlocked: true}}
	p.request = Request{Source: p.serve(t, &p.source), Local: p.serve(t, &p.local), Databases: []string{"app"},
		IgnoresRights: true}
	p.watched = facts{"SET application_name TO " + quote.Literal(BlockMark): "block", " ENABLE": "enable",
		"publish = ''": "mute", "setval": "setval"}
	return p
}

func (p *fakePair) serve(t *testing.T, side *fakeSide) Source {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	side.listener, side.answers = listener, facts{"show transaction_read_only": "off", selectHasSchema: "t",
		selectFingerprint: "1", selectWriteState: "0", "AS isActive": `{"isUsable": true, "isActive": true, "current": 9}`}
	go pgtest.Server{Answer: func(_, sql string) pgtest.Reply { return p.answer(side, sql) }}.Serve(listener)
	server, err := ParseSource("postgresql://postgres@" + listener.Addr().String() + "?sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	return server
}

func (p *fakePair) answer(side *fakeSide, sql string) pgtest.Reply {
	p.mu.Lock()
	defer p.mu.Unlock()
	for part, event := range p.watched {
		if strings.Contains(sql, part) {
			p.events, side.isBlocked = append(p.events, side.name+" "+event), side.isBlocked || event == "block"
		}
	}
	if side.failsOnce != "" && strings.Contains(sql, side.failsOnce) {
		side.failsOnce = ""
		return pgtest.Reply{&pgproto3.ErrorResponse{Severity: "ERROR", Code: side.failure, Message: "injected"}}
	}
	lists := []facts{side.answers, {askedMarker: "t"}}
	if p.source.isBlocked && p.local.isBlocked {
		lists = []facts{side.inOutage, side.answers, {askedMarker: fmt.Sprint(time.Now().After(side.arrival))[:1]}}
	}
	if side.isBlocked {
		lists = append(lists, facts{"AS needsWrites": `{"settings": ["application_name=` + BlockMark + `"]}`})
	}
	for _, list := range lists {
		for part, answer := range list {
			if strings.Contains(sql, part) {
				return pgtest.Value(answer)
			}
		}
	}
	if strings.HasSuffix(sql, "'schema') found") {
		direction := map[bool]string{false: Forward, true: Reverse}[p.request.IsReverse]
		return slices.Concat(pgtest.Value(`{"name": "fingerprint", "value": "1 1"}`),
			pgtest.Value(`{"name": "epoch", "value": "`+direction+` 1 1 0"}`))
	}
	return pgtest.Done("SELECT 0")
}

// pairCase is an operation on a fakePair, and its outcome.
type pairCase struct {
	arrange func(p *fakePair)
	problem string // a part of the failure or the refusal; "" for success
	events  string
}

func runPairCases(t *testing.T, operation Operation, cases map[string]pairCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startFakePair(t)
			p.request.Operation = operation
			c.arrange(p)
			ctx, stop := context.WithTimeout(gauge.Shorten(t.Context(), 4*time.Second), time.Minute)
			defer stop()
			work := &task{Request: p.request}
			work.run(ctx)
			problem := work.reply.Failure
			for _, o := range work.reply.Obstacles {
				problem += o.What
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			events := strings.Join(p.events, ", ")
			if !strings.Contains(problem, c.problem) || (problem == "") != (c.problem == "") || events != c.events {
				t.Errorf("got %q after %q, want %q after %q", problem, events, c.problem, c.events)
			}
		})
	}
}

func TestDrain(t *testing.T) {
	const blocked = "source block"
	slow := func(p *fakePair) {
		p.local.arrival, p.local.inOutage = time.Now().Add(6*time.Second), facts{askedWorker: `{"pid": 1, "isWorking": true}`}
	}
	runPairCases(t, Drain, map[string]pairCase{
		"forward": {func(*fakePair) {}, "", blocked},
		"backward": {func(p *fakePair) { p.request.IsReverse, p.source.isBlocked, p.local.isBlocked = true, true, false },
			"", "local block"},
		"an open copy":    {func(p *fakePair) { p.local.isBlocked = false }, "somebody has opened it", ""},
		"a write before":  {func(p *fakePair) { p.local.answers[selectWriteState] = "1" }, "somebody has written", ""},
		"a write during":  {func(p *fakePair) { p.local.inOutage = facts{selectWriteState: "1"} }, "has written", blocked},
		"an open write":   {func(p *fakePair) { p.local.inOutage = facts{"RowExclusiveLock": "77"} }, "IDs: 77", blocked},
		"a schema change": {func(p *fakePair) { p.source.inOutage = facts{selectFingerprint: "2"} }, "schema", blocked},
		"a superuser": {func(p *fakePair) { p.source.answers[askedClients] = `{"role": "dba", "isPrivileged": true}` },
			"cannot be blocked", ""},
		"prepared": {func(p *fakePair) { p.source.inOutage = facts{"pg_prepared_xacts": "'x'"} }, "'x'", blocked},
		"a grant that stays": {func(p *fakePair) { p.source.answers["AS needsWrites"] = `{"grants": [{"role": "app"}]}` },
			"cannot revoke CONNECT from app", blocked},
		"a session that cannot be ended": {func(p *fakePair) {
			p.source.inOutage = facts{askedClients: `{"pid": "7", "canBeEnded": true}`}
			p.source.failsOnce, p.watched["pg_terminate_backend('7')"] = "pg_terminate_backend", "kill"
		}, "injected", blocked + ", source kill"},
		"a session with a vendor's name": {func(p *fakePair) {
			p.source.inOutage = facts{askedClients: `{"pid": "7", "role": "rds_app", "canBeEnded": true}`}
			p.source.failsOnce, p.watched["pg_terminate_backend('7')"] = "pg_terminate_backend", "kill"
		}, "injected", blocked + ", source kill"},
		"with a rollback": {func(p *fakePair) {
			p.request.HasRollback, p.local.answers["AS isActive"] = true, `{"isUsable": true, "isActive": true}`
		}, "", "source enable, " + blocked},
		"a rollback that cannot start": {func(p *fakePair) { p.request.HasRollback, p.source.failsOnce = true, " ENABLE" },
			"injected", "source enable"},
		"slow but moving":   {slow, "", blocked},
		"beyond the outage": {func(p *fakePair) { slow(p); p.request.MaxOutage = time.Second }, "--max-outage", blocked},
		"stalled":           {func(p *fakePair) { p.local.inOutage = facts{askedMarker: "f"} }, "no progress", blocked},
	})
}

func TestResumeReplication(t *testing.T) {
	runPairCases(t, ResumeReplication, map[string]pairCase{
		"blocked":         {func(*fakePair) {}, "", "local enable"},
		"with a rollback": {func(p *fakePair) { p.request.HasRollback = true }, "", "local mute, local enable"},
		"clients are in": {func(p *fakePair) { p.request.HasRollback, p.local.isBlocked = true, false },
			"no longer be aborted", ""},
		"a publication that stays on": {func(p *fakePair) { p.request.HasRollback, p.local.failsOnce = true, "publish =" },
			"injected", "local mute"},
		"an unknown state":  {func(p *fakePair) { p.local.failsOnce = "AS needsWrites" }, "injected", ""},
		"an ignored source": {func(p *fakePair) { p.request.IgnoresSource = true }, "no longer be aborted", ""},
		"a dead source":     {func(p *fakePair) { _ = p.source.listener.Close() }, "cannot log in to the source", ""},
	})
}

// afterDrain arranges that both sides are blocked and subscribed, and watches what lets clients in or rows flow.
func afterDrain(arrange func(p *fakePair)) func(*fakePair) {
	return func(p *fakePair) {
		for _, side := range []*fakeSide{&p.source, &p.local} {
			side.isBlocked = true
			maps.Copy(side.answers, facts{askedExists: "t", askedSubscribed: "t",
				askedUnblock: `{"name": "grant app", "value": "GRANT CONNECT ON DATABASE app TO app"}`})
		}
		maps.Copy(p.watched, facts{"EXECUTE ''GRANT CONNECT": "unblock", " DISABLE": "disable",
			"publish = 'insert": "publish", sendsMarker: "marker"})
		arrange(p)
	}
}

func TestClientsAreLetInLastAndOnOneSide(t *testing.T) {
	runPairCases(t, ActivateReceiver, map[string]pairCase{
		"forward": {afterDrain(func(*fakePair) {}), "", "local disable, local unblock"},
		"a subscription that goes on": {afterDrain(func(p *fakePair) { p.local.failsOnce = " DISABLE" }),
			"injected", "local disable"},
		"with a rollback": {afterDrain(func(p *fakePair) { p.request.HasRollback = true }),
			"", "local disable, local publish, local marker, local unblock"},
		"a rollback that stalls": {afterDrain(func(p *fakePair) {
			p.request.HasRollback, p.source.inOutage = true, facts{askedMarker: "f"}
			delete(p.watched, sendsMarker) // it is repeated while none arrives
		}), "no progress", "local disable, local publish"},
		"a rollback without its source": {afterDrain(func(p *fakePair) {
			p.request.HasRollback, p.request.IgnoresSource = true, true
		}), "", "local disable, local publish, local unblock"},
		"reverse without a drain": {afterDrain(func(p *fakePair) { p.request.IsReverse, p.local.isBlocked = true, false }),
			"", "local block, source disable, source unblock"},
		"reverse from a cluster that stays open": {afterDrain(func(p *fakePair) {
			p.request.IsReverse, p.local.isBlocked, p.local.failsOnce = true, false, "AS needsWrites"
		}), "injected", ""},
		"reverse while sessions may be left": {afterDrain(func(p *fakePair) {
			p.request.IsReverse, p.local.isBlocked, p.local.failsOnce = true, false, askedClients
		}), "injected", "local block"},
		"reverse to an ignored source": {afterDrain(func(p *fakePair) {
			p.request.IsReverse, p.request.IgnoresSource, p.local.isBlocked = true, true, false
		}), "", "local block"},
	})
}

func TestOnlyTheSenderIsUnblocked(t *testing.T) {
	runPairCases(t, UnblockSender, map[string]pairCase{
		"forward":       {afterDrain(func(*fakePair) {}), "", "source unblock"},
		"reverse":       {afterDrain(func(p *fakePair) { p.request.IsReverse = true }), "", "local unblock"},
		"never blocked": {afterDrain(func(p *fakePair) { delete(p.source.answers, askedUnblock) }), "", ""},
		"unknown jobs":  {afterDrain(func(p *fakePair) { p.source.failsOnce = "'jobs') found" }), "injected", ""},
	})
}

func TestTakeoverMakesNoSecondPrimary(t *testing.T) {
	with := func(arrange func(p *fakePair)) func(*fakePair) {
		return func(p *fakePair) {
			p.request.IgnoresSource, p.local.answers[selectSequences] = true, `{"name": "s", "step": 1, "max": 99}`
			p.local.answers[askedExists] = "t"
			arrange(p)
		}
	}
	const advanced = "local setval"
	runPairCases(t, PrepareTakeover, map[string]pairCase{
		"open":    {with(func(*fakePair) {}), "a second primary", ""},
		"blocked": {with(func(p *fakePair) { p.source.isBlocked = true }), "", advanced},
		"blocked, but in use": {with(func(p *fakePair) { p.source.isBlocked, p.source.answers[askedClients] = true, "{}" }),
			"a second primary", ""},
		"dead":        {with(func(p *fakePair) { _ = p.source.listener.Close() }), "", advanced},
		"cannot tell": {with(func(p *fakePair) { p.request.Source.SSLMode = "require" }), "may accept writes", ""},
		"incomplete": {with(func(p *fakePair) { p.source.isBlocked, p.local.answers[selectUnfinished] = true, "rows of t" }),
			"lacks rows of t", ""},
		"of another import": {with(func(p *fakePair) { p.source.isBlocked, p.request.ID = true, "later" }),
			"lacks its schema", ""},
		"still sending": {with(func(p *fakePair) { _, p.local.answers[askedWorker] = p.source.listener.Close(), "t" }),
			"has sent changes", ""},
		"in use": {with(func(p *fakePair) { p.source.isBlocked, p.local.isBlocked = true, false }), "", ""},
	})
}

func TestMotion(t *testing.T) {
	for name, c := range map[string]struct {
		want bool
		look func(n int) (confirmed int, sender, worker process)
	}{
		"confirms": {true, func(n int) (int, process, process) { return n, process{}, process{} }},
		"receives": {true, func(n int) (int, process, process) {
			return 1, process{}, process{PID: 1, Received: fmt.Sprint(n)}
		}},
		"decodes":         {true, func(int) (int, process, process) { return 1, process{IsWorking: true}, process{PID: 1} }},
		"is locked":       {false, func(int) (int, process, process) { return 1, process{}, process{PID: 1} }},
		"keeps failing":   {false, func(n int) (int, process, process) { return 1, process{}, process{n, "", true} }},
		"past the marker": {false, func(n int) (int, process, process) { return 100 + n, process{}, process{PID: 1} }},
	} {
		var seen motion
		var hasMoved bool
		for n := range 5 {
			confirmed, sender, worker := c.look(n)
			hasMoved = seen.add(slotState{Confirmed: int64(confirmed), Current: 100}, sender, worker)
		}
		if hasMoved != c.want {
			t.Errorf("%s: has moved: %t", name, hasMoved)
		}
	}
}
