package report_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
)

func TestStatusShowsStatements(t *testing.T) {
	var text, lines strings.Builder
	hosts, clusterOf := []string{"db1", "db2"}, func(string) string { return "orders" }
	for _, r := range []report.Reporter{
		report.Status(&text, report.Options{}, nil, hosts, clusterOf), report.StatusJSON(&lines, hosts, clusterOf),
	} {
		r.Event(record.Event("db1", observed.Statement{Database: "shop", User: "app", Query: "SELECT $1 < $2",
			Total: &observed.StatementTotal{QueryID: "-7", Seconds: 12, Percent: 80, Calls: 400, Rows: 9}}))
		r.Event(record.Event("db2", observed.Statement{Database: "shop", User: "bi", Query: "TABLE t",
			Running: &observed.RunningStatement{PID: 41, Seconds: 35, Application: "psql", WaitEvent: "IO:DataFileRead"}}))
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
	}
	const wantText = `
  longest running statements
  db2  bi@shop: 35.0 s, PID 41 (psql), waits for IO:DataFileRead
       TABLE t

  costliest statements
  db1  app@shop: 12.0 s (80 %) in 400 calls, 30 ms each
       SELECT $1 < $2
`
	if !strings.HasSuffix(text.String(), wantText) {
		t.Error(text.String())
	}
	const wantLines = `{"event":"statement","host":"db1","cluster":"orders","database":"shop","user":"app",` +
		`"query":"SELECT $1 < $2","total":{"queryid":"-7","seconds":12,"percent":80,"calls":400,"rows":9}}
{"event":"statement","host":"db2","cluster":"orders","database":"shop","user":"bi",` +
		`"query":"TABLE t","running":{"pid":41,"seconds":35,"application":"psql","wait_event":"IO:DataFileRead"}}
`
	if !strings.HasSuffix(lines.String(), wantLines) {
		t.Error(lines.String())
	}
}
