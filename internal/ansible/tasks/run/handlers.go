package run

import (
	"context"
	"errors"
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
)

// mostRounds bounds handlers that notify each other.
const mostRounds = 20

// handlersOf returns the IDs of the last handler of a name, and of those that listen to it.
func (p *play) handlersOf(notified string) []int {
	byName := map[string]int{} // a later handler replaces an earlier one of its name
	tasks.Each(p.Play.Handlers, p.root().Frame, func(t *tasks.Task, f tasks.Frame) {
		s := &step{play: p, task: t, frame: f.Enter(t)}
		name := t.At
		if t.Name != nil {
			name = title(t, s.scope(nil))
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

// flush runs the handlers that have been notified, in the order of their definition.
func (p *play) flush(ctx context.Context, at place) error {
	root := p.root()
	root.handler, root.Rescue, root.position = true, at.Rescue, at.position
	for round := 0; len(p.notified) > 0; round++ {
		if round == mostRounds {
			return errors.New("the handlers notify each other without end")
		}
		if err := p.handlers(ctx, p.Play.Handlers, root.at(round)); err != nil {
			return err
		}
	}
	return nil
}

func (p *play) handlers(ctx context.Context, list []*tasks.Task, at place) error {
	for i, t := range list {
		var err error
		switch here := at.at(i); {
		case t.Module == "":
			here.Frame = at.Enter(t)
			err = p.handlers(ctx, t.Children(), here.in(tasks.Link{Task: t.ID}))
		case slices.Contains(p.notified, t.ID):
			p.notified = slices.DeleteFunc(p.notified, func(id int) bool { return id == t.ID })
			err = context.Cause(ctx)
			if err == nil {
				err = p.task(ctx, t, here)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
