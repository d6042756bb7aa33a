package importer

import (
	"maps"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
)

const dropsSlot = "pg_drop_replication_slot(slot_name) FROM"

// beforeRemoval arranges that the source accepts writes, and watches what is dropped.
func beforeRemoval(arrange func(p *fakePair)) func(*fakePair) {
	return afterDrain(func(p *fakePair) {
		p.source.isBlocked, p.local.answers["pg_control_system"] = false, "^orphans$"
		delete(p.source.answers, askedUnblock)
		maps.Copy(p.watched, facts{"slot_name = NONE": "detach", "host=/nonexistent": "disconnect",
			"DROP SUBSCRIPTION": "drop subscription", dropsSlot: "drop slot", "^orphans$": "drop table slots",
			"pg_terminate_backend": "kill", "DROP PUBLICATION": "drop publication", "DROP SCHEMA": "drop schema",
			"DROP ROLE": "drop role", "REPLICA IDENTITY DEFAULT": "restore identity"})
		arrange(p)
	})
}

func TestASubscriptionIsDroppedWithoutItsSlot(t *testing.T) {
	runPairCases(t, Unsubscribe, map[string]pairCase{
		"forward": {beforeRemoval(func(*fakePair) {}), "", "local disable, local detach, local drop subscription"},
		"reverse": {beforeRemoval(func(p *fakePair) { p.request.IsReverse = true }),
			"", "source disable, source detach, source drop subscription"},
		"an ignored publisher": {beforeRemoval(func(p *fakePair) { p.request.IgnoresSource = true }),
			"", "local disable, local detach, local disconnect, local drop subscription"},
		"an ignored subscriber": {beforeRemoval(func(p *fakePair) {
			p.request.IsReverse, p.request.IgnoresSource = true, true
		}), "", ""},
		"a dead subscriber": {beforeRemoval(func(p *fakePair) { p.request.IsReverse, _ = true, p.source.listener.Close() }),
			"cannot log in to the source", ""},
		"no database":     {beforeRemoval(func(p *fakePair) { delete(p.local.answers, askedExists) }), "", ""},
		"no subscription": {beforeRemoval(func(p *fakePair) { delete(p.local.answers, askedSubscribed) }), "", ""},
		"a slot that stays attached": {beforeRemoval(func(p *fakePair) { p.local.failsOnce = "slot_name = NONE" }),
			"injected", "local disable, local detach"},
		"unfinished tables that are not recorded": {beforeRemoval(func(p *fakePair) { p.local.failsOnce = "'unfinished'" }),
			"injected", "local disable, local detach"},
	})
}

func TestSlotsAreDroppedBeforeTheirPublication(t *testing.T) {
	const all = "source drop slot, source drop table slots, source drop publication"
	runPairCases(t, Unpublish, map[string]pairCase{
		"forward": {beforeRemoval(func(*fakePair) {}), "", all},
		"reverse": {beforeRemoval(func(p *fakePair) { p.request.IsReverse = true }),
			"", "local drop slot, local drop publication"},
		"an ignored source": {beforeRemoval(func(p *fakePair) { p.request.IgnoresSource = true }), "", ""},
		"a slot in use": {beforeRemoval(func(p *fakePair) { p.source.failsOnce, p.source.failure = dropsSlot, stateInUse }),
			"", "source drop slot, " + all},
		"a slot that an ignored source uses": {beforeRemoval(func(p *fakePair) {
			p.request.IsReverse, p.request.IgnoresSource, p.local.failsOnce, p.local.failure = true, true, dropsSlot, stateInUse
		}), "", "local drop slot, local kill, local drop slot, local drop publication"},
		"a slot that stays": {beforeRemoval(func(p *fakePair) { p.source.failsOnce = dropsSlot }),
			"injected", "source drop slot"},
		// An empty pattern would match the slots of other subscribers.
		"no pattern": {beforeRemoval(func(p *fakePair) {
			p.local.answers["pg_control_system"], p.watched["WHERE NOT active"] = "", "drop any slot"
		}), "", "source drop slot, source drop publication"},
	})
}

func TestRemoveUnblocksNoSide(t *testing.T) {
	const identity = `{"name": "t", "value": "ALTER TABLE t REPLICA IDENTITY DEFAULT"}`
	runPairCases(t, Remove, map[string]pairCase{
		"after a rollback": {beforeRemoval(func(p *fakePair) { p.source.answers["'identity') found"] = identity }),
			"", "source restore identity, source drop schema, local drop role"},
		"after a switchover": {beforeRemoval(func(p *fakePair) {
			p.source.answers[askedUnblock] = p.local.answers[askedUnblock]
			delete(p.local.answers, askedUnblock)
		}), "", "source drop schema, local drop schema, local drop role"},
		"an ignored source": {beforeRemoval(func(p *fakePair) { p.request.IgnoresSource = true }), "", "local drop role"},
		"an identity that is not restored": {beforeRemoval(func(p *fakePair) {
			p.source.answers["'identity') found"], p.source.failsOnce = identity, "REPLICA IDENTITY"
		}), "injected", "source restore identity"},
	})
}

func TestADatabaseIsReplacedOnlyIfNoClientHasWrittenToIt(t *testing.T) {
	const replaced = "local drop, local create"
	for name, c := range map[string]struct {
		isBlocked                  bool
		content, failsOnce, events string
	}{
		"empty":                {events: replaced},
		"blocked":              {isBlocked: true, content: "table t", events: replaced},
		"in use":               {content: "table t"},
		"unknown existence":    {isBlocked: true, failsOnce: askedExists},
		"unknown content":      {failsOnce: selectContent},
		"unknown access":       {failsOnce: "AS needsWrites"},
		"it cannot be dropped": {failsOnce: "DROP DATABASE", events: "local drop"},
	} {
		p := startFakePair(t)
		p.watched = facts{"DROP DATABASE": "drop", "CREATE DATABASE": "create"}
		p.local.isBlocked, p.local.failsOnce, p.local.answers[askedExists] = c.isBlocked, c.failsOnce, "t"
		if c.content != "" {
			p.local.answers[selectContent] = c.content
		}
		l := (&task{Request: p.request}).newLink("app")
		err := l.replaceDatabase(t.Context(), l.local, dump.Entries{{Definition: "CREATE DATABASE app"}})
		l.local.close(t.Context())
		p.mu.Lock()
		if events := strings.Join(p.events, ", "); events != c.events || (err == nil) != (events == replaced) {
			t.Errorf("%s: got %v after %q, want %q", name, err, events, c.events)
		}
		p.mu.Unlock()
	}
}
