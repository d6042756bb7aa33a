package imports

import (
	"errors"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/runner"
)

// world is two servers and etcd, in which one call fails.
type world struct {
	t              *testing.T
	phase          importstate.Phase
	isOpen         map[direction]bool // the sending side of a direction accepts writes
	hasAllRows     map[direction]bool
	arePortsClosed bool
	isStale        bool // a write has taken effect unnoticed, so the next compare-and-swap fails

	calls, failAt         int
	takesEffect, isKilled bool
}

func (w *world) call(effect func()) error {
	if w.calls++; w.isKilled && w.calls > w.failAt {
		return errors.New("killed")
	}
	if w.calls != w.failAt || w.takesEffect {
		effect()
	}
	if w.isOpen[forward] && w.isOpen[reverse] {
		w.t.Fatalf("both sides accept writes: %+v", w)
	}
	if w.calls == w.failAt {
		return errors.New("failed")
	}
	return nil
}

func (w *world) open(side direction) {
	if !w.hasAllRows[side] {
		w.t.Fatalf("a side is opened that lacks rows: %+v", w)
	}
	w.isOpen[side], w.hasAllRows[!side] = true, false
}

func (w *world) newHandover() handover {
	w.isStale = false
	return handover{
		record: func(phase importstate.Phase) error {
			if w.isStale {
				return errors.New("stale")
			}
			return w.call(func() { w.phase, w.isStale = phase, w.calls == w.failAt })
		},
		setClosed: func(isClosed bool) error { return w.call(func() { w.arePortsClosed = isClosed }) },
		operate: func(operation importer.Operation, way direction) error {
			if operation == importer.ResumeReplication && w.isOpen[reverse] {
				return runner.Refusing("it is open")
			}
			return w.call(func() {
				switch operation {
				case importer.Drain:
					w.isOpen[way], w.hasAllRows[!way] = false, w.calls != w.failAt
				case importer.UnblockSender:
					w.open(way)
				case importer.ActivateReceiver:
					w.open(!way)
				}
			})
		},
	}
}

// resume is the next run, which gets no error. Afterwards clients must find exactly one side.
func (w *world) resume() {
	w.failAt, w.isKilled = 0, false
	h := w.newHandover()
	err := h.settle(w.phase)
	if w.phase == importstate.Undoing {
		err = h.abandon()
	}
	if err != nil {
		w.t.Fatal(err)
	}
	isHere := w.phase == importstate.Switched
	if w.isOpen[reverse] != isHere || w.isOpen[forward] == isHere || w.arePortsClosed == isHere {
		w.t.Errorf("clients find no server: %+v", w)
	}
}

func TestOneSideAcceptsWritesWhateverFails(t *testing.T) {
	for _, c := range []struct {
		way      direction
		from, to importstate.Phase
		sequence func(handover) error
	}{
		{forward, importstate.Following, importstate.Switched, handover.switchOver},
		{reverse, importstate.Switched, importstate.Undoing, handover.switchBack},
		{forward, importstate.Following, importstate.Undoing, handover.abandon},
	} {
		for fault := range 4 * 8 {
			w := &world{t: t, phase: c.from, arePortsClosed: c.way == forward,
				isOpen: map[direction]bool{c.way: true}, hasAllRows: map[direction]bool{c.way: true},
				failAt: 1 + fault/4, takesEffect: fault&1 > 0, isKilled: fault&2 > 0}
			hasFailed := c.sequence(w.newHandover()) != nil
			if hasFailed != (w.calls >= w.failAt) || !hasFailed && w.phase != c.to {
				t.Errorf("failed: %t, with %+v", hasFailed, w)
			}
			w.resume()
		}
	}
}

func TestAFailedDrainUnblocksTheSource(t *testing.T) {
	w := &world{t: t, isOpen: map[direction]bool{forward: true}, hasAllRows: map[direction]bool{forward: true},
		failAt: 2, takesEffect: true}
	if err := w.newHandover().switchOver(); err == nil {
		t.Error("the switchover has succeeded")
	}
	if !w.isOpen[forward] || w.phase != importstate.Following {
		t.Errorf("got %+v", w)
	}
}

func TestATakeOverLetsClientsInLast(t *testing.T) {
	for failAt := range 5 {
		w := &world{t: t, phase: importstate.Following, arePortsClosed: true, failAt: failAt,
			isOpen: map[direction]bool{}, hasAllRows: map[direction]bool{reverse: true}}
		hasFailed := w.newHandover().takeOver() != nil
		if w.isOpen[reverse] == hasFailed || !hasFailed && (w.arePortsClosed || w.phase != importstate.Switched) {
			t.Errorf("failed: %t, with %+v", hasFailed, w)
		}
	}
}
