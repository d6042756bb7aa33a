// Package batch runs many statements in one session, continues after an error, and reports which of them failed.
package batch

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
	"github.com/pgrun/pgrun/roles/postgres"
)

// Database is a database of a server on this host.
type Database struct {
	Server postgres.Server
	Name   string
}

// ListDatabases returns the databases that accept connections.
func ListDatabases(ctx context.Context, r modules.Reader, server postgres.Server) ([]Database, error) {
	var names []string
	if err := server.Query(ctx, r, "postgres", pgcollation.ListDatabases, nil, &names); err != nil {
		return nil, err
	}
	var databases []Database
	for _, name := range names {
		databases = append(databases, Database{server, name})
	}
	return databases, nil
}

// Query runs a read-only script that prints one JSON value.
func Query[Result any](ctx context.Context, r modules.Reader, d Database, script string, values map[string]string,
) (result Result, err error) {
	err = d.Server.Query(ctx, r, d.Name, script, values, &result)
	return result, err
}

// OID identifies an object in a statement. Unlike a name, it has no encoding, and survives a rename.
type OID uint32

// FormatArray returns OIDs as an array literal.
func FormatArray(oids []OID) string {
	return "{" + strings.Join(strings.Fields(strings.Trim(fmt.Sprint(oids), "[]")), ",") + "}"
}

// Batch is a psql script. An error in Setup ends it; an error in a step does not.
type Batch struct {
	Setup  string
	Steps  []string // each is one statement that ends with a semicolon, or comes from Generate
	Values map[string]string
}

// Generate returns the step that runs what a query returns. Without a row, it does nothing. Write `\;` between several
// statements, which then are one transaction.
func Generate(query string) string {
	// With \gexec, psql 17 forgets the error's message and SQLSTATE.
	return "SELECT coalesce((" + query + `), '') AS statement \gset
\if :ERROR
\else
:statement;
\endif`
}

// Failure is the error of a step.
type Failure struct {
	Step    int    `json:"step"`
	State   string `json:"state"` // SQLSTATE
	Message string `json:"message"`
}

// In a transaction, a savepoint confines an error to its step.
const continueAfterErrors = `\set ON_ERROR_STOP off
\set ON_ERROR_ROLLBACK on
`

const reportFailure = `
\if :ERROR
SELECT pg_catalog.json_build_object('step', '%d'::pg_catalog.int4, 'state', :'LAST_ERROR_SQLSTATE',
  'message', pg_catalog.left(:'LAST_ERROR_MESSAGE', 300)) AS failure \gset
\echo :failure
\endif
`

// Run returns the failures of the steps, in their order. A transaction that Setup has begun is rolled back. A batch
// that may take longer than gauge.Deadline needs a gauge.Watch around it.
func (b Batch) Run(ctx context.Context, h modules.Host, d Database) ([]Failure, error) {
	if len(b.Steps) == 0 {
		return nil, nil
	}
	var script strings.Builder
	script.WriteString("\\o /dev/null\n" + pgtext.RawIfSQLASCII + b.Setup + continueAfterErrors)
	for i, step := range b.Steps {
		fmt.Fprintf(&script, "%s"+reportFailure, step, i)
	}
	command := d.Server.Script(ctx, h, d.Name, script.String(), b.Values).Command()
	command.Deadline = gauge.Deadline
	result, err := h.Exec(ctx, command)
	if err != nil {
		return nil, err
	}
	var failures []Failure
	for line := range bytes.Lines(result.Stdout) {
		var failure Failure
		if err := json.Unmarshal(line, &failure); err != nil {
			return nil, fmt.Errorf("psql printed no JSON: %w", err)
		}
		failures = append(failures, failure)
	}
	return failures, nil
}
