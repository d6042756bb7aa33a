package postgresql

import (
	"context"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules/quote"
)

type extension struct {
	Login
	Database string  `param:"login_db|db,required"`
	Name     string  `param:"name|ext,required"`
	State    string  `param:"state" choices:"present,absent"`
	Schema   string  `param:"schema"`
	Version  string  `param:"version"`
	Cascade  bool    `param:"cascade"`
	Comment  *string `param:"comment"`
}

type extensionResult struct {
	module.Result
	Database string   `json:"db"`
	Name     string   `json:"ext"`
	Previous string   `json:"prev_version"`
	Version  string   `json:"version"`
	Queries  []string `json:"queries"`
}

func (m *extension) Run(ctx context.Context, c *module.Call) (_ module.Outcome, err error) {
	r := &extensionResult{Database: m.Database, Name: m.Name}
	r.Queries, err = m.runSession(ctx, c, m.Database, &r.Result, func(s *session) error {
		return m.ensureExtension(ctx, s, r)
	})
	return r, err
}

func (m *extension) readInstalled(ctx context.Context, s *session) (row, error) {
	return s.queryRow(ctx, `SELECT extversion, pg_catalog.obj_description(oid, 'pg_extension') AS comment
FROM pg_catalog.pg_extension WHERE `+formatEquals("extname", m.Name))
}

func (m *extension) ensureExtension(ctx context.Context, s *session, r *extensionResult) error {
	installed, err := m.readInstalled(ctx, s)
	if err != nil {
		return err
	}
	switch r.Previous = installed["extversion"]; {
	case m.State == absent && installed == nil:
		return nil
	case m.State == absent:
		return s.applyStatements(ctx, "DROP EXTENSION "+quote.Identifier(m.Name)+m.formatCascade())
	}
	if r.Version, err = m.ensureVersion(ctx, s, r.Previous); err != nil {
		return err
	}
	if installed, err = m.readInstalled(ctx, s); err != nil { // a new extension brings its own comment
		return err
	}
	return s.applyStatements(ctx, planComment("EXTENSION", m.Name, installed["comment"], m.Comment)...)
}

func (m *extension) formatCascade() string {
	if m.Cascade {
		return " CASCADE"
	}
	return ""
}

// ensureVersion creates or updates the extension, and returns its new version.
func (m *extension) ensureVersion(ctx context.Context, s *session, current string) (string, error) {
	if current != "" && (m.Version == "" || m.Version == current) {
		return current, nil
	}
	named, from := "", "default_version AS version FROM pg_catalog.pg_available_extensions WHERE "
	if m.Version != "" && m.Version != "latest" {
		named = m.Version
		from = "version FROM pg_catalog.pg_available_extension_versions WHERE " + formatEquals("version", named) + " AND "
	}
	available, err := s.queryRow(ctx, "SELECT "+from+formatEquals("name", m.Name))
	switch {
	case err != nil:
	case available == nil:
		err = fmt.Errorf("the extension %s is not available: install its package on the server",
			strings.TrimSpace(m.Name+" "+named))
	case current == "":
		err = s.applyStatements(ctx, "CREATE EXTENSION "+quote.Identifier(m.Name)+
			formatClause("WITH SCHEMA", m.Schema, quote.Identifier)+formatClause("VERSION", named, QuoteString)+
			m.formatCascade())
	case current != available["version"]:
		err = s.applyStatements(ctx,
			"ALTER EXTENSION "+quote.Identifier(m.Name)+" UPDATE"+formatClause("TO", named, QuoteString))
	}
	return available["version"], err
}
