package run

import (
	"context"
	"errors"
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
)

// maxHandlerRounds limits the rounds of handlers that notify each other.
const maxHandlerRounds = 20

// handlersOf returns the IDs of the handlers that a notification triggers: the last handler with that name, and all
// handlers that listen to that name.
func (p *play) handlersOf(notified string) []int {
	byName := map[string]int{} // a later handler replaces an earlier one with the same name
	tasks.Each(p.Play.Handlers, p.rootLocation().Frame, func(t *tasks.Task, f tasks.Frame) {
		s := &step{play: p, task: t, frame: f.Enter(t)}
		name := t.At
		if t.Name != nil {
			name = taskName(t, s.newScope(nil))
		}
		if by := f.Role().IncludedBy; by != 0 && !slices.Contains(p.included, by) && byName[name] != 0 {
			return
		}
		if name == notified || f.Role().Name+" : "+name == notified || slices.Contains(t.Listen, notified) {
			byName[name] = t.ID
		}
	})
	var ids []int
	for _, id := range byName {
		ids = append(ids, id)
	}
	return ids
}

// flushHandlers runs the notified handlers in definition order.
func (p *play) flushHandlers(ctx context.Context, at location) error {
	root := p.rootLocation()
	root.handler, root.Rescue, root.position = true, at.Rescue, at.position
	for round := 0; len(p.notified) > 0; round++ {
		if round == maxHandlerRounds {
			return errors.New("the handlers notify each other in an endless loop")
		}
		if err := p.runHandlers(ctx, p.Play.Handlers, root.withPosition(round)); err != nil {
			return err
		}
	}
	return nil
}

func (p *play) runHandlers(ctx context.Context, list []*tasks.Task, at location) error {
	for i, t := range list {
		var err error
		switch here := at.withPosition(i); {
		case t.Module == "":
			here.Frame = at.Enter(t)
			err = p.runHandlers(ctx, t.Children(), here.withLink(tasks.Link{Task: t.ID}))
		case slices.Contains(p.notified, t.ID):
			p.notified = slices.DeleteFunc(p.notified, func(id int) bool { return id == t.ID })
			err = context.Cause(ctx)
			if err == nil {
				err = p.runTask(ctx, t, here)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
