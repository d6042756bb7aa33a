// Package checkmode shows later steps the changes that check mode did not apply.
package checkmode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/modules"
)

// Preview is a Reader that simulates the changes that check mode did not apply: files have their new content, but
// services have not read it yet.
type Preview struct {
	modules.Reader // the real machine

	mu        sync.Mutex
	files     map[string]modules.Content
	gone      map[string]bool
	times     map[string]time.Time
	responses map[string][]byte
	timeouts  timeoutCache
}

// NewPreview returns a Preview of r with no predicted changes yet.
func NewPreview(r modules.Reader) *Preview {
	return &Preview{Reader: r, files: map[string]modules.Content{}, gone: map[string]bool{}, times: map[string]time.Time{},
		responses: map[string][]byte{}}
}

// Foresee adds the predicted effect of a change.
func (p *Preview) Foresee(f modules.Foreseen) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, content := range f.Files {
		p.files[name], p.times[name] = content, time.Now()
		delete(p.gone, name)
	}
	for _, name := range f.Gone {
		p.gone[name] = true
		delete(p.files, name)
	}
	maps.Copy(p.responses, f.Answers)
}

// predictedFile returns the content that a file would have, or an error if it would be removed.
func (p *Preview) predictedFile(name string) (content modules.Content, written time.Time, foreseen bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gone[name] {
		return content, written, true, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	content, foreseen = p.files[name]
	return content, p.times[name], foreseen, nil
}

// Lstat describes a file as it would be right after the predicted changes.
func (p *Preview) Lstat(ctx context.Context, name string) (*modules.Stat, error) {
	content, written, foreseen, err := p.predictedFile(name)
	switch {
	case err != nil:
		return nil, err
	case !foreseen:
		return p.Reader.Lstat(ctx, name)
	}
	stat := &modules.Stat{Owner: "root", Group: "root", Mode: 0o644}
	if before, err := p.Reader.Lstat(ctx, name); err == nil {
		*stat = *before
	}
	stat.Size, stat.ModTime, stat.Changed = int64(len(content.Data)), written, written
	stat.Owner, stat.Group = cmp.Or(content.Owner, stat.Owner), cmp.Or(content.Group, stat.Group)
	stat.Mode = cmp.Or(content.Mode, stat.Mode)
	return stat, nil
}

// ReadFile returns the content that a file would have.
func (p *Preview) ReadFile(ctx context.Context, name string, limit int64) ([]byte, error) {
	if content, _, foreseen, err := p.predictedFile(name); foreseen {
		return content.Data, err
	}
	return p.Reader.ReadFile(ctx, name, limit)
}

// ReadDir lists a directory, including the files that the predicted changes would write.
func (p *Preview) ReadDir(ctx context.Context, dir string) ([]string, error) {
	names, err := p.Reader.ReadDir(ctx, dir)
	p.mu.Lock()
	defer p.mu.Unlock()
	for name := range p.files {
		if path.Dir(name) == dir && !slices.Contains(names, path.Base(name)) {
			names, err = append(names, path.Base(name)), nil
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return p.gone[path.Join(dir, name)] })
	slices.Sort(names)
	return names, err
}

// Get returns the response that the server would give.
func (p *Preview) Get(ctx context.Context, r modules.Request) (*modules.Response, error) {
	if body, ok := p.Answers(r.URL); ok && (r.Method == "" || r.Method == "GET") {
		return &modules.Response{Status: 200, Body: body}, nil
	}
	return p.timeouts.get(ctx, p.Reader, r)
}

// AskAgain lets the Preview retry HTTP requests that have timed out. By default such a request fails immediately when
// repeated, to avoid a second wait.
func (p *Preview) AskAgain() { p.timeouts.reset() }

// Answers returns the predicted response to a GET of a URL, if a change provides one.
func (p *Preview) Answers(url string) ([]byte, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	body, ok := p.responses[url]
	return body, ok
}

// Now returns the real machine behind a Preview, without the predicted changes. The boolean is false if r is not a
// Preview.
func Now(r modules.Reader) (modules.Reader, bool) {
	if p, ok := r.(*Preview); ok {
		return p.Reader, true
	}
	return r, false
}

// timeoutCache records requests that timed out. It tracks individual requests, not addresses, because an etcd without a
// quorum still responds to some requests.
type timeoutCache struct {
	mu    sync.Mutex
	known map[string]error
}

// get sends a request, unless the same request timed out earlier.
func (s *timeoutCache) get(ctx context.Context, from modules.Reader, r modules.Request) (*modules.Response, error) {
	key := fmt.Sprintf("%s %s %s %s %s", r.Method, r.Socket, r.URL, r.Deadline, r.Body)
	s.mu.Lock()
	err := s.known[key]
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	answer, err := from.Get(ctx, r)
	if late := (*neterr.NoAnswerError)(nil); errors.As(err, &late) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.known == nil {
			s.known = map[string]error{}
		}
		s.known[key] = err
	}
	return answer, err
}

func (s *timeoutCache) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known = nil
}
