package postgresql

import (
	"cmp"
	"context"
	"fmt"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

// querier is the part of a connection that the modules use.
type querier interface {
	Query(ctx context.Context, sql string) (pgclient.Reply, error)
}

// session is one run of a module.
type session struct {
	*module.Call
	conn   querier
	result *module.Result
	// queries lists the statements that change something, without passwords.
	queries []string
}

// row holds values by column name. NULL is "".
type row map[string]string

// runSession calls work as the session role, and returns the statements that it recorded.
func (l *Login) runSession(ctx context.Context, c *module.Call, database string, r *module.Result,
	work func(*session) error) ([]string, error) {
	s := &session{Call: c, result: r, queries: []string{}}
	err := l.WithSession(ctx, c, database, func(conn *pgclient.Conn) error {
		if s.conn = conn; l.Role != "" {
			if err := s.execute(ctx, "SET ROLE "+quote.Identifier(l.Role)); err != nil {
				return err
			}
		}
		return work(s)
	})
	return s.queries, err
}

func (s *session) execute(ctx context.Context, sql string) error {
	_, err := s.conn.Query(ctx, sql)
	return err
}

// queryRow returns the first row, or nil if there is none.
func (s *session) queryRow(ctx context.Context, sql string) (row, error) {
	reply, err := s.conn.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	if len(reply.Rows) == 0 {
		return nil, nil
	}
	first := row{}
	for at, text := range reply.Rows[0] {
		first[reply.Columns[at].Name] = *cmp.Or(text, new(""))
	}
	return first, nil
}

var passwordClause = regexp.MustCompile(` PASSWORD '(md5|SCRAM-SHA-256\$)[^']*'`)

// suppressLogging keeps a verifier out of the server's log. Only a superuser can; pgaudit redacts it by itself.
const suppressLogging = `SELECT pg_catalog.set_config('log_statement', 'none', false)
WHERE pg_catalog.current_setting('is_superuser')::pg_catalog.bool`

// applyStatements records statements as changes, and runs them unless in check mode.
func (s *session) applyStatements(ctx context.Context, statements ...string) error {
	for _, sql := range statements {
		shown := passwordClause.ReplaceAllString(sql, " PASSWORD '***'")
		s.queries = append(s.queries, shown)
		apply := func(ctx context.Context, _ modules.Host) error {
			if shown != sql {
				if err := s.execute(ctx, suppressLogging); err != nil {
					return err
				}
			}
			return s.execute(ctx, sql)
		}
		if err := s.Make(ctx, s.result, &modules.Change{Summary: shown, Apply: apply}); err != nil {
			return fmt.Errorf("%s: %w", shown, err)
		}
	}
	return nil
}
