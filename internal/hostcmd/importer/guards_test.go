package importer

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/pgclient/pgtest"
)

// linkToFake returns a link whose database has a table, and a flag that is set once a query has the word.
func linkToFake(t *testing.T, isBlocked bool, word string) (*link, *atomic.Bool) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	settings, isSeen := "{}", &atomic.Bool{}
	if isBlocked {
		settings = `{"settings": ["application_name=` + BlockMark + `"]}`
	}
	answers := facts{"show transaction_read_only": "off", "AS needsWrites": settings, "datconnlimit": "t",
		"pg_describe_object": "table s.t", "pg_relation_size": "s.t"}
	go pgtest.Server{Answer: func(_, sql string) pgtest.Reply {
		if strings.Contains(sql, word) {
			isSeen.Store(true)
			return pgtest.Failure("far enough", "")
		}
		for part, answer := range answers {
			if strings.Contains(sql, part) {
				return pgtest.Value(answer)
			}
		}
		return pgtest.Done("SELECT 0")
	}}.Serve(listener)
	server, err := ParseSource("postgresql://postgres@" + listener.Addr().String() + "?sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	l := (&task{Request: Request{Source: server, Local: server, HasRollback: true}}).newLink("app")
	l.replicated, l.received = []table{{Name: "s.t"}}, tablesByName{"s.t": {Name: "s.t"}}
	t.Cleanup(func() {
		l.from.close(t.Context())
		l.to.close(t.Context())
	})
	return l, isSeen
}

func TestRowsAreDeletedOnlyInABlockedDatabase(t *testing.T) {
	for word, do := range map[string]func(*link, context.Context) error{
		"DROP DATABASE": func(l *link, ctx context.Context) error {
			return l.replaceDatabase(ctx, l.local, nil)
		},
		"DROP SCHEMA": func(l *link, ctx context.Context) error {
			l.database = "postgres"
			return l.replaceDatabase(ctx, l.local, nil)
		},
		"TRUNCATE":          (*link).emptyUnsubscribed,
		"lo_get":            (*link).copyUnreplicated,
		"ALTER PUBLICATION": func(l *link, ctx context.Context) error { return l.reverse().setPublishing(ctx, false) },
	} {
		for _, isBlocked := range []bool{false, true} {
			l, isSeen := linkToFake(t, isBlocked, word)
			err := do(l, t.Context())
			if isSeen.Load() != isBlocked {
				t.Errorf("%s, barred %t: ran %t: %v", word, isBlocked, isSeen.Load(), err)
			}
		}
	}
}
