package hostlog

import (
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Query selects entries.
type Query struct {
	Services     []Service // none means all
	Since, Until time.Time // both are included; zero means no limit
	Routine      bool      // include routine entries, and the calls in a traceback
	// OnlyTrouble allows leaving out PostgreSQL's messages that neither have an SQLSTATE nor are the postmaster's.
	OnlyTrouble bool
}

func (q Query) hasService(s Service) bool {
	return len(q.Services) == 0 || slices.Contains(q.Services, s)
}

func (q Query) selects(e Entry) bool {
	return q.hasService(e.Service) && (q.Routine || !e.Routine) && !e.Time.Before(q.Since) &&
		(q.Until.IsZero() || !e.Time.After(q.Until))
}

// maxDisorder is how far a log may be out of order. Processes take the time before they write.
const maxDisorder = 5 * time.Second

// endsBefore reports whether a log that has reached the given time can have no more entries for the query.
func (q Query) endsBefore(t time.Time) bool {
	return !q.Until.IsZero() && t.After(q.Until.Add(maxDisorder))
}

// Read returns the selected entries, oldest first. An error is about one log that cannot be read: the others follow.
func Read(ctx context.Context, r modules.Reader, q Query) iter.Seq2[Entry, error] {
	return NewTail(r, q).Read(ctx)
}

// Tail reads a host's logs again and again, and remembers its place in each.
type Tail struct {
	query    Query
	journals []*journal
	files    *fileSet
}

// NewTail returns a Tail that starts at q.Since.
func NewTail(r modules.Reader, q Query) *Tail {
	return &Tail{query: q, journals: newJournals(r, q), files: &fileSet{reader: r, query: q}}
}

// Read is like the function Read, but leaves out what earlier calls have returned. Each call must be read to its end.
func (t *Tail) Read(ctx context.Context) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		sources := t.files.listSources(ctx)
		for _, j := range t.journals {
			sources = append(sources, j)
		}
		for e, err := range merge(ctx, sources) {
			if err == nil && !t.query.selects(e) {
				continue
			}
			if e.Service == Patroni && !t.query.Routine {
				e.Text = omitFrames(e.Text)
			}
			e.Time, e.Text = e.Time.UTC(), Truncate(MaskPasswords(e.Text))
			if !yield(e, err) {
				return
			}
		}
	}
}

// source is one log. After an error, which is io.EOF at its end, it is not read again in the same pass.
type source interface {
	next(ctx context.Context) (Entry, error)
}

// brokenSource is a log that cannot be opened.
type brokenSource struct{ err error }

func (s brokenSource) next(context.Context) (Entry, error) { return Entry{}, s.err }

// merge returns the entries of all sources by time. It keeps the order within each source.
func merge(ctx context.Context, sources []source) iter.Seq2[Entry, error] {
	type head struct {
		Entry
		source source
	}
	return func(yield func(Entry, error) bool) {
		var heads []head // the oldest is last
		advance := func(s source) bool {
			e, err := s.next(ctx)
			if err != nil {
				return errors.Is(err, io.EOF) || yield(Entry{}, err)
			}
			at, _ := slices.BinarySearchFunc(heads, e.Time, func(h head, t time.Time) int { return t.Compare(h.Time) })
			heads = slices.Insert(heads, at, head{e, s})
			return true
		}
		for _, s := range sources {
			if !advance(s) {
				return
			}
		}
		for len(heads) > 0 {
			oldest := heads[len(heads)-1]
			heads = heads[:len(heads)-1]
			if !yield(oldest.Entry, nil) || !advance(oldest.source) {
				return
			}
		}
	}
}
