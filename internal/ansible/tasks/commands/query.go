package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/tasks/postgresql"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/modules/quote"
)

var (
	placeholder = regexp.MustCompile(`(?s)%(\([^)]*\))?.?`)
	noRows      = regexp.MustCompile(`^(INSERT \d+|UPDATE|DELETE) 0$`)
)

// query implements the postgresql_query module.
type query struct {
	postgresql.Login
	Database   string     `param:"login_db|db"`
	Query      *yaml.Node `param:"query,required"`
	Positional *yaml.Node `param:"positional_args"`
	Named      *yaml.Node `param:"named_args"`
	Autocommit bool       `param:"autocommit"`
	SearchPath []string   `param:"search_path"`
}

func newQuery() module.Module { return &query{} }

type queryResult struct {
	module.Result
	Query  string       `json:"query"`
	List   []string     `json:"query_list"`
	Status string       `json:"statusmessage"`
	Last   value.Data   `json:"query_result"`
	All    []value.Data `json:"query_all_results"`
	Rows   int          `json:"rowcount"`
}

func (m *query) Validate() error {
	switch {
	case m.Positional != nil && m.Named != nil:
		return errors.New("give positional_args or named_args, not both")
	case m.Named != nil && !value.IsMap(m.Named):
		return errors.New("named_args must be a mapping")
	case !value.IsUTF8(m.Positional) || !value.IsUTF8(m.Named):
		return fmt.Errorf("an argument of the query: %w", value.ErrNotUTF8)
	case slices.ContainsFunc(value.AsList(m.Query), func(n *yaml.Node) bool { return !value.IsText(n) || n.Value == "" }):
		return errors.New("query must be an SQL string, or a list of them")
	}
	return nil
}

func (m *query) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	if c.Check && (m.Autocommit || m.hasStatement(rollsBack)) {
		return nil, errors.New("check mode cannot undo changes made with autocommit or after a ROLLBACK: add \"when: not " +
			"ansible_check_mode\" to the task")
	}
	r := &queryResult{}
	return r, m.WithSession(ctx, c, m.Database, func(p *pgclient.Conn) error {
		if _, err := p.Query(ctx, m.setupSQL()+m.commitGuardSQL(c)); err != nil {
			return err
		}
		if err := m.executeAll(ctx, p, c.Check, r); err != nil {
			return err
		}
		if m.Autocommit || c.Check { // closing the session rolls back
			return nil
		}
		_, err := p.Query(ctx, "COMMIT")
		return err
	})
}

const commitGuardMessage = "pgrun commits nothing in check mode"

// Check mode runs the query in a transaction and rolls it back. These patterns match statements that would end that
// transaction early.
var (
	commits   = regexp.MustCompile(`(?i)\b(commit|end)\b`)
	rollsBack = regexp.MustCompile(`(?i)\b(rollback|abort)(\s+(work|transaction|and\s+no\s+chain))*\s*(;|--|/\*|$)`)
)

func (m *query) hasStatement(statement *regexp.Regexp) bool {
	return slices.ContainsFunc(value.AsList(m.Query), func(n *yaml.Node) bool { return statement.MatchString(n.Value) })
}

// commitGuardSQL returns SQL that, in check mode, makes any COMMIT in the query fail. The SQL declares a cursor WITH
// HOLD whose query raises an error. The server evaluates such a cursor at commit.
func (m *query) commitGuardSQL(c *module.Call) string {
	if !c.Check || !m.hasStatement(commits) {
		return ""
	}
	return "DECLARE pgrun_check CURSOR WITH HOLD FOR SELECT (pg_catalog.random() || ' " + commitGuardMessage + "')::int;"
}

// setupSQL returns the SQL that prepares the session.
func (m *query) setupSQL() (sql string) {
	if !m.Autocommit {
		sql = "BEGIN;"
	}
	if m.Role != "" {
		sql += "SET ROLE " + quote.Identifier(m.Role) + ";"
	}
	if len(m.SearchPath) > 0 {
		list := sqlLiteral(value.Text(strings.Join(m.SearchPath, ", ")))
		sql += "SELECT pg_catalog.set_config('search_path', " + list + ", false);"
	}
	return sql
}

func (m *query) executeAll(ctx context.Context, p *pgclient.Conn, check bool, r *queryResult) error {
	for _, sql := range value.AsList(m.Query) {
		switch err := m.execute(ctx, p, sql.Value, r); {
		case err == nil:
		case check && strings.Contains(err.Error(), commitGuardMessage):
			r.Changed, r.Msg = true, "checked up to its first COMMIT, and rolled back"
			return nil
		default:
			return fmt.Errorf("cannot execute SQL '%s': %w", sql.Value, err)
		}
	}
	return nil
}

func (m *query) execute(ctx context.Context, p *pgclient.Conn, sql string, r *queryResult) (err error) {
	if r.Query, err = m.bindArgs(sql); err != nil {
		return err
	}
	got, err := p.Query(ctx, r.Query)
	if err != nil {
		return err
	}
	r.Status, r.Last = got.Tag, value.Data{Node: rowsOf(got)}
	r.List, r.All = append(r.List, sql), append(r.All, r.Last)
	count, _ := strconv.Atoi(got.Tag[strings.LastIndex(got.Tag, " ")+1:]) // not every command tag has a count
	r.Rows += max(count, len(got.Rows))
	if !strings.HasPrefix(got.Tag, "SELECT") && got.Tag != "SHOW" && !noRows.MatchString(got.Tag) {
		r.Changed = true
	}
	return nil
}

func rowsOf(got pgclient.Reply) *yaml.Node {
	if len(got.Rows) == 0 {
		return value.Map() // as in Ansible
	}
	rows := value.List()
	for _, texts := range got.Rows {
		row := value.Map()
		for at, c := range got.Columns {
			cell := value.Null()
			if texts[at] != nil {
				cell = decodeValue(c.Type, *texts[at])
			}
			value.Set(row, c.Name, cell)
		}
		rows.Content = append(rows.Content, row)
	}
	return rows
}

// bindArgs substitutes the arguments for %s and %(name)s. Without arguments, % is an ordinary character.
func (m *query) bindArgs(sql string) (bound string, err error) {
	left := value.AsList(m.Positional)
	if len(left) == 0 && (m.Named == nil || len(m.Named.Content) == 0) {
		return sql, nil
	}
	bound = placeholder.ReplaceAllStringFunc(sql, func(place string) string {
		n := value.Get(m.Named, strings.TrimSuffix(strings.TrimPrefix(place, "%("), ")s"))
		switch {
		case place == "%%":
			return "%"
		case place == "%s" && len(left) > 0:
			n, left = left[0], left[1:]
		case n == nil:
			err = fmt.Errorf("there is no argument for the placeholder %q; for a literal percent sign, write %%%%", place)
			return place
		}
		return sqlLiteral(n)
	})
	if len(left) > 0 && len(left) < len(value.AsList(m.Positional)) {
		return "", errors.New("positional_args has more values than the query has %s placeholders")
	}
	return bound, err
}
