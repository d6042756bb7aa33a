package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"

	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
)

// Script returns a psql script for a database on the server. The database and the values may be names as Read returns
// them.
func (s Server) Script(ctx context.Context, r modules.Reader, database, text string, values map[string]string,
) modules.Script {
	values = maps.Clone(values)
	for name, value := range values {
		if raw := pgtext.Unescape(value); raw != value {
			values[name], text = raw, pgtext.Raw+text
		}
	}
	return modules.Script{
		Bin: s.Bin + "/psql", Socket: s.Socket, Port: s.currentPort(ctx, r), Major: s.Major,
		Account: s.Account, Database: pgtext.Unescape(database), Text: text, Values: values,
	}
}

// currentPort returns the port that the server listens on now, from the fourth line of postmaster.pid. It may differ
// from the configured port until the next restart. Without that file, currentPort returns the configured port, and psql
// reports the error.
func (s Server) currentPort(ctx context.Context, r modules.Reader) int {
	file, _ := postmaster.Read(ctx, r, s.Data)
	port, _ := strconv.Atoi(file.Port)
	return cmp.Or(port, s.Port)
}

// Read runs a script in a read-only session and returns its output, in which bytes that are not UTF-8 are
// escaped.
func (s Server) Read(ctx context.Context, r modules.Reader, database, text string, values map[string]string,
) ([]byte, error) {
	result, err := r.Query(ctx, s.Script(ctx, r, database, text, values).Command())
	if pgtext.IsConversionFailure(err) { // not from the start, since only single queries share a session
		result, err = r.Query(ctx, s.Script(ctx, r, database, pgtext.Raw+text, values).Command())
	}
	if err != nil {
		return nil, err
	}
	return pgtext.Escape(result.Stdout), nil
}

// Query runs a script that prints one JSON value, and decodes that value.
func (s Server) Query(ctx context.Context, r modules.Reader, database, text string, values map[string]string, into any,
) error {
	output, err := s.Read(ctx, r, database, text, values)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(output, into); err != nil {
		// Do not quote the output, which may contain a verifier.
		return fmt.Errorf("psql printed no JSON: %w", err)
	}
	return nil
}
