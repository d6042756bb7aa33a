package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules/quote"
)

type database struct {
	Login
	Name        string  `param:"name|db,required"`
	State       string  `param:"state" choices:"present,absent,rename,dump,restore"`
	Maintenance string  `param:"maintenance_db"`
	Owner       string  `param:"owner"`
	Template    string  `param:"template"`
	Encoding    string  `param:"encoding"`
	Collate     string  `param:"lc_collate"`
	Ctype       string  `param:"lc_ctype"`
	ICULocale   string  `param:"icu_locale"`
	Provider    string  `param:"locale_provider"`
	Tablespace  string  `param:"tablespace"`
	ConnLimit   string  `param:"conn_limit"`
	Comment     *string `param:"comment"`
	Force       bool    `param:"force"`
	Target      string  `param:"target"`
}

type databaseResult struct {
	module.Result
	Name     string   `json:"db"`
	Commands []string `json:"executed_commands"`
}

func (m *database) Validate() error {
	if _, err := strconv.Atoi(cmp.Or(m.ConnLimit, "0")); err != nil {
		return fmt.Errorf("conn_limit: must be an integer, not %q", m.ConnLimit)
	}
	switch {
	case m.State == "dump" || m.State == "restore":
		return fmt.Errorf("pgrun's postgresql_db has no state %q: run pg_%s with the command module", m.State, m.State)
	case m.State == "rename" && m.Target == "":
		return errors.New(`state "rename" needs the new name in "target"`)
	}
	return nil
}

func (m *database) Run(ctx context.Context, c *module.Call) (_ module.Outcome, err error) {
	r := &databaseResult{Name: m.Name}
	r.Commands, err = m.runSession(ctx, c, m.Maintenance, &r.Result, func(s *session) error {
		return m.ensureDatabase(ctx, s)
	})
	return r, err
}

// readDatabase selects all columns, because those about locales differ between major versions.
func (m *database) readDatabase(ctx context.Context, s *session, name string) (row, error) {
	return s.queryRow(ctx, `SELECT d.*, t.spcname, pg_catalog.pg_get_userbyid(datdba) AS owner,
pg_catalog.shobj_description(d.oid, 'pg_database') AS comment, pg_catalog.pg_encoding_to_char(encoding) AS charset,
pg_catalog.pg_encoding_to_char(pg_catalog.pg_char_to_encoding(`+QuoteString(m.Encoding)+`)) AS wanted_charset
FROM pg_catalog.pg_database d JOIN pg_catalog.pg_tablespace t ON t.oid OPERATOR(pg_catalog.=) dattablespace
WHERE `+formatEquals("datname", name))
}

func (m *database) ensureDatabase(ctx context.Context, s *session) error {
	current, err := m.readDatabase(ctx, s, m.Name)
	switch {
	case err != nil:
		return err
	case m.State == "rename":
		return m.renameDatabase(ctx, s, current != nil)
	case m.State == absent && current == nil:
		return nil
	case m.State == absent && m.Force:
		return s.applyStatements(ctx, "DROP DATABASE "+quote.Identifier(m.Name)+forceOption)
	case m.State == absent:
		return s.applyStatements(ctx, "DROP DATABASE "+quote.Identifier(m.Name))
	case current == nil:
		err = s.applyStatements(ctx, m.formatCreate())
	default:
		err = m.alterDatabase(ctx, s, current)
	}
	if err != nil {
		return err
	}
	return s.applyStatements(ctx, planComment("DATABASE", m.Name, current["comment"], m.Comment)...)
}

// forceOption makes DROP DATABASE end the database's sessions.
const forceOption = " (FORCE)"

func (m *database) formatCreate() string {
	return "CREATE DATABASE " + quote.Identifier(m.Name) + formatClause("OWNER", m.Owner, quote.Identifier) +
		formatClause("TEMPLATE", m.Template, quote.Identifier) + formatClause("ENCODING", m.Encoding, QuoteString) +
		formatClause("LC_COLLATE", m.Collate, QuoteString) + formatClause("LC_CTYPE", m.Ctype, QuoteString) +
		formatClause("ICU_LOCALE", m.ICULocale, QuoteString) + formatClause("LOCALE_PROVIDER", m.Provider, QuoteString) +
		formatClause("TABLESPACE", m.Tablespace, quote.Identifier) +
		formatClause("CONNECTION LIMIT", m.ConnLimit, strings.TrimSpace)
}

func (m *database) alterDatabase(ctx context.Context, s *session, current row) error {
	type property struct{ name, wanted, current string }
	provider := map[string]string{"b": "builtin", "i": "icu"}[current["datlocprovider"]]
	for _, fixed := range []property{
		{"encoding", cmp.Or(current["wanted_charset"], m.Encoding), current["charset"]},
		{"lc_collate", m.Collate, current["datcollate"]},
		{"lc_ctype", m.Ctype, current["datctype"]},
		{"icu_locale", m.ICULocale, cmp.Or(current["datlocale"], current["daticulocale"])},
		{"locale_provider", m.Provider, cmp.Or(provider, "libc")},
	} {
		if fixed.wanted != "" && fixed.wanted != fixed.current {
			return fmt.Errorf("the database %s has %s %q, which cannot be changed to %q: restore a dump of it into a new one",
				m.Name, fixed.name, fixed.current, fixed.wanted)
		}
	}
	var statements []string
	alter := func(p property, format func(string) string) {
		if p.wanted != "" && p.wanted != p.current {
			statements = append(statements, "ALTER DATABASE "+quote.Identifier(m.Name)+formatClause(p.name, p.wanted, format))
		}
	}
	alter(property{"OWNER TO", m.Owner, current["owner"]}, quote.Identifier)
	alter(property{"CONNECTION LIMIT", m.ConnLimit, current["datconnlimit"]}, strings.TrimSpace)
	alter(property{"SET TABLESPACE", m.Tablespace, current["spcname"]}, quote.Identifier)
	return s.applyStatements(ctx, statements...)
}

func (m *database) renameDatabase(ctx context.Context, s *session, exists bool) error {
	switch target, err := m.readDatabase(ctx, s, m.Target); {
	case err != nil:
		return err
	case exists == (target != nil):
		return fmt.Errorf("cannot rename the database %s to %s: exactly one of the two must exist", m.Name, m.Target)
	case exists:
		return s.applyStatements(ctx, "ALTER DATABASE "+quote.Identifier(m.Name)+" RENAME TO "+quote.Identifier(m.Target))
	}
	return nil
}
