package modules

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
	"syscall"
	"time"
)

// Foreseen is the effect of a change, as a Reader would see it.
type Foreseen struct {
	Files   map[string]Content // by path
	Gone    []string           // files that are removed
	Answers map[string][]byte  // responses to GET, by URL
}

// writes returns the effect of writing a file.
func writes(c Content) Foreseen { return Foreseen{Files: map[string]Content{c.Path: c}} }

// Preview shows a machine as it would be after the changes that check mode left
// out: files have their new content, and services have not read it yet.
type Preview struct {
	Reader // the machine as it is

	mu      sync.Mutex
	files   map[string]Content
	gone    map[string]bool
	times   map[string]time.Time
	answers map[string][]byte
	silence silence
}

// NewPreview returns a preview without any change.
func NewPreview(r Reader) *Preview {
	return &Preview{Reader: r, files: map[string]Content{}, gone: map[string]bool{}, times: map[string]time.Time{}, answers: map[string][]byte{}}
}

// Foresee adds the effect of a change.
func (p *Preview) Foresee(f Foreseen) {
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
	maps.Copy(p.answers, f.Answers)
}

// file returns the content that a file would have, or an error when it would be
// removed.
func (p *Preview) file(name string) (content Content, written time.Time, foreseen bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gone[name] {
		return content, written, true, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	content, foreseen = p.files[name]
	return content, p.times[name], foreseen, nil
}

// Lstat describes a file that would be written as if it had just been written.
func (p *Preview) Lstat(ctx context.Context, name string) (*Stat, error) {
	content, written, foreseen, err := p.file(name)
	switch {
	case err != nil:
		return nil, err
	case !foreseen:
		return p.Reader.Lstat(ctx, name)
	}
	stat := &Stat{Owner: "root", Group: "root", Mode: 0o644}
	if before, err := p.Reader.Lstat(ctx, name); err == nil {
		*stat = *before
	}
	stat.Size, stat.ModTime, stat.Changed = int64(len(content.Data)), written, written
	stat.Owner, stat.Group = cmp.Or(content.Owner, stat.Owner), cmp.Or(content.Group, stat.Group)
	stat.Mode = cmp.Or(content.Mode, stat.Mode)
	return stat, nil
}

// ReadFile returns the content that a file would have.
func (p *Preview) ReadFile(ctx context.Context, name string, most int64) ([]byte, error) {
	if content, _, foreseen, err := p.file(name); foreseen {
		return content.Data, err
	}
	return p.Reader.ReadFile(ctx, name, most)
}

// ReadDir also lists files that would be written.
func (p *Preview) ReadDir(ctx context.Context, folder string) ([]string, error) {
	names, err := p.Reader.ReadDir(ctx, folder)
	p.mu.Lock()
	defer p.mu.Unlock()
	for name := range p.files {
		if path.Dir(name) == folder && !slices.Contains(names, path.Base(name)) {
			names, err = append(names, path.Base(name)), nil
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return p.gone[path.Join(folder, name)] })
	slices.Sort(names)
	return names, err
}

// Get returns the response that the server would give.
func (p *Preview) Get(ctx context.Context, r Request) (*Response, error) {
	if body, ok := p.Answers(r.URL); ok && (r.Method == "" || r.Method == "GET") {
		return &Response{Status: 200, Body: body}, nil
	}
	return p.silence.ask(ctx, p.Reader, r)
}

// AskAgain allows requests again that were not answered in time. Until then they are
// not repeated, because each would take as long again.
func (p *Preview) AskAgain() { p.silence.forget() }

// Answers returns the response to GET of a URL, if a change foresees one.
func (p *Preview) Answers(url string) ([]byte, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	body, ok := p.answers[url]
	return body, ok
}

// Now returns the machine as it is, without the foreseen changes. The result is
// false when the reader is not a preview.
func Now(r Reader) (Reader, bool) {
	if p, ok := r.(*Preview); ok {
		return p.Reader, true
	}
	return r, false
}

// NoAnswerError is the error of a request that was not answered in time.
type NoAnswerError struct{ Within time.Duration }

func (e *NoAnswerError) Error() string { return fmt.Sprintf("no answer within %s", e.Within) }

// HostGone reports whether a request failed because the host did not answer at all. A
// host that refuses the connection is there, and its service may come back.
func HostGone(err error) bool {
	var late *NoAnswerError
	return errors.As(err, &late) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// silence remembers requests that were not answered in time. Other requests to the
// same address are still sent: an etcd without a quorum answers some of them.
type silence struct {
	mu    sync.Mutex
	known map[string]error
}

// ask sends a request, unless the same one was not answered before.
func (s *silence) ask(ctx context.Context, from Reader, r Request) (*Response, error) {
	question := fmt.Sprintf("%s %s %s %s %s", r.Method, r.Socket, r.URL, r.Deadline, r.Body)
	s.mu.Lock()
	err := s.known[question]
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	answer, err := from.Get(ctx, r)
	if late := (*NoAnswerError)(nil); errors.As(err, &late) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.known == nil {
			s.known = map[string]error{}
		}
		s.known[question] = err
	}
	return answer, err
}

func (s *silence) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known = nil
}
