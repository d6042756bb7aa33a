package pgbouncer

import (
	"bytes"
	"context"
	"encoding/csv"
	"fmt"

	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) auditPooler(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	return audit.Report(r.auditTLS(ctx, o), auditAdvisories(ctx, o)), nil
}

// auditTLS reports which versions of TLS the running pooler accepts.
func (r *Role) auditTLS(ctx context.Context, o *runner.Observer) audit.Result {
	shown, err := o.Query(ctx, r.consoleCommand(o.View, r.wantedProcesses()[0], "SHOW CONFIG"))
	if err != nil {
		return audit.Failed("6.9", fmt.Errorf("cannot read from PgBouncer's console: %w", err))
	}
	rows, _ := csv.NewReader(bytes.NewReader(shown.Stdout)).ReadAll() // a missing value leaves the finding open
	settings := map[string]string{}
	for _, row := range rows {
		settings[row[0]] = row[min(1, len(row)-1)]
	}
	protocols := settings["client_tls_protocols"]
	result := audit.Judge("6.9", protocols == "tlsv1.3", "PgBouncer's client_tls_protocols = %s", protocols)
	result.Fix.Inventory = "pgbouncer: {parameters: {client_tls_protocols: tlsv1.3}}"
	if settings["client_tls_sslmode"] == "disable" {
		result = audit.Result{ID: "6.9", Seen: "PgBouncer has no TLS", Fix: audit.Fix{Advice: "fix 6.8 first"}}
	}
	return result
}
