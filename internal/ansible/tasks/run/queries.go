package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/run/wire"
)

// uploadPart is how much of a fetched file is sent in one round trip.
const uploadPart = 4 << 20

// query asks the controller in the middle of a task.
func (s *step) query(ctx context.Context, q tasks.Query) (*tasks.Met, error) {
	if ctx == nil {
		return nil, errors.New("the name of a handler cannot depend on the controller")
	}
	if q.Kind != tasks.QueryPrompt && !value.IsUTF8(value.Texts(q.Subjects)) {
		return nil, &jinja.LimitError{Why: fmt.Sprintf("%q cannot be sent to the controller: %v", q.Subjects,
			value.ErrNotUTF8)}
	}
	q.Task = s.task.ID
	body, _ := json.Marshal(q) // cannot fail
	body, err := s.Ask(ctx, wire.AskQuery, body)
	if err != nil {
		return nil, err
	}
	met, err := tasks.Read[tasks.Met](body)
	if err != nil {
		return nil, err
	}
	s.acceptSupplies(met)
	return met, nil
}

func (p *play) acceptSupplies(met *tasks.Met) {
	if p.Engine.Mask.Add(met.Hidden...); met.Supplies == nil {
		return
	}
	// Scopes that are in use point to the old layers, and running includes may have layers that no longer exist.
	for id, old := range p.Layers {
		if layer := met.Supplies.Layers[id]; layer != nil {
			*old = *layer
		}
		met.Supplies.Layers[id] = old
	}
	met.Play.Root = p.Play.Root
	p.Supplies, p.Play, p.Meets = *met.Supplies, *met.Play, met.Meets
	p.Engine.Mask.Add(p.Hidden...)
}

// refreshFiles lets a play on the controller read what its earlier tasks have written.
func (s *step) refreshFiles() error {
	if !s.filesStale || !s.ReadsFiles[s.task.ID] {
		return nil
	}
	s.filesStale = false
	_, err := s.query(s.ctx, tasks.Query{Kind: tasks.QueryRefresh})
	return err
}

func (s *step) requestHostVar(name string) bool {
	if s.hostVars == nil || slices.Contains(s.askedVars, name) {
		return false
	}
	s.askedVars = append(s.askedVars, name)
	met, err := s.query(s.ctx, tasks.Query{Kind: tasks.QueryHostVars, Subjects: s.askedVars})
	if err != nil {
		return false
	}
	s.hostVars = tasks.SpreadWithheld(met.HostVars)
	return true
}

func (s store) Request(places []string, patterns bool) error {
	guessed, guesses := s.Guessed[s.task.ID]
	if !guesses || slices.Contains(guessed, places[0]) || slices.Contains(s.asked, places[0]) {
		return nil
	}
	q := tasks.Query{Kind: tasks.QueryFiles, Subjects: places}
	if patterns {
		q.Kind = tasks.QueryGlob
	}
	if _, err := s.query(s.ctx, q); err != nil {
		return &jinja.LimitError{Why: err.Error()}
	}
	s.asked = append(s.asked, places[0])
	return nil
}

func (s store) Probe(question, subject string) (string, error) {
	met, err := s.query(s.ctx, tasks.Query{Kind: tasks.QueryProbe, Subjects: []string{question, subject}})
	switch {
	case err == nil:
		return met.Answer, nil
	case strings.HasPrefix(err.Error(), tasks.PipeFailed):
		return "", err
	}
	return "", &jinja.LimitError{Why: err.Error()}
}

// controller implements module.Controller.
type controller struct{ *step }

func (c controller) HostName() string { return c.Host }

func (c controller) Locate(path string) string { return tasks.Locate(path, c.Dir, c.Home) }

func (c controller) HasFile(ctx context.Context, path, checksum string) (bool, error) {
	met, err := c.query(ctx, tasks.Query{Kind: tasks.QueryCompare, Subjects: []string{path, checksum}})
	if err != nil {
		return false, err
	}
	return met.Answer == "true", nil
}

func (c controller) Upload(ctx context.Context, path string, content io.Reader) (err error) {
	for q := (tasks.Query{Kind: tasks.QueryUpload, Subjects: []string{path}}); ; q.Offset += int64(len(q.Data)) {
		if q.Data, err = io.ReadAll(io.LimitReader(content, uploadPart)); err != nil {
			return err
		}
		if _, err := c.query(ctx, q); err != nil {
			return err
		}
		if len(q.Data) == 0 {
			return nil
		}
	}
}
