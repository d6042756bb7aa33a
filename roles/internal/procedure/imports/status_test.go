package imports_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/procedure/imports"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// statusCase is a leader, and the status that it must get.
type statusCase struct {
	modules.Reader
	plan, seen, logged string // members of JSON objects
	progress           string
	blocked            []string
	want               string // a regular expression for all lines
}

func (c statusCase) Query(ctx context.Context, command modules.Command) (*modules.Result, error) {
	if c.seen != "" && slices.Contains(command.Argv, "import-observe") {
		return &modules.Result{Stdout: []byte("{" + c.seen + "}")}, nil
	}
	return c.Reader.Query(ctx, command)
}

func (c statusCase) check(t *testing.T) {
	h := fake.New()
	log := fmt.Sprintf(`{"timestamp":"%s","error_severity":"ERROR",%s}`+"\n",
		time.Now().UTC().Format("2006-01-02 15:04:05.000 MST"), c.logged)
	h.PutBack(storage.LogDirectory+"/postgresql.json", log, time.Now())
	h.Say(log, "tail")
	if c.progress != "" {
		h.SetUnit(modules.Unit{Name: "pgrun-import.service", ActiveState: "active"})
		h.Put("/run/pgrun-import/progress.json", c.progress)
	}
	o := roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{{
		Name: "db1", Address: "10.0.0.1", Groups: []string{"etcd", "postgres"},
		Sections: map[string]string{"postgres": "databases: [{name: shop}, {name: crm}]"},
	}}}.Observer(t, "db1", "patroni", h)
	c.Reader, o.Reader = o.Reader, nil // without an import, nothing may be read
	var j *runner.Journal
	if c.plan != "" {
		data := `{"source": {"hosts": ["old"]}, "databases": ["shop"], "phase": ` + c.plan + "}"
		j, o.Reader = &runner.Journal{Procedure: "import", Data: []byte(data)}, c
	}
	var status runner.Status
	if err := imports.AddStatus(t.Context(), o, j, true, c.blocked, &status); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, f := range status.Findings {
		fmt.Fprintf(&got, "%s broken=%t: %s\n", f.Code, f.Broken, f.String())
	}
	for _, closed := range record.List[observed.Closed](status) {
		fmt.Fprintf(&got, "closed partly=%t ", closed.IsPartial)
	}
	fmt.Fprint(&got, status.Notes)
	if !regexp.MustCompile("^" + c.want + ".*$").MatchString(got.String()) {
		t.Errorf("got:\n%s\nwant:\n%s", &got, c.want)
	}
}

func TestStatusBeforeTheSwitchover(t *testing.T) {
	const (
		receives = `"subscriptions": {"shop": {"oid": "9", "isenabled": true, "isreceiving": true, "applied": 32}}`
		waits    = `"subscriptions": {"shop": {"oid": "9", "isenabled": true}}`
		slot     = `, "sourceslots": {"pgrun_import_shop": {"lag": 5, "retained": 30, "left": 70}, "x": {"retained": 99}`
		failure  = `"message":"no column","context":"for replication origin \"pg_%d\" in transaction 7, finished at %s"`
		failing  = "import-subscription-failing broken=false: .*"
		lost     = "import-slot-lost broken=false: .*import-undo.yml.*\n"
		healthy  = receives + slot + "}"
	)
	for name, c := range map[string]statusCase{
		"healthy": {seen: healthy, want: "closed partly=false .*lag_bytes:5 left_bytes:70 retained_bytes:30"},
		"copying": {seen: `"slots": {}`, progress: `{"What": "copy", "Unit": "tables", "Done": 1, "Total": 4}`,
			want: "closed.*copy: 1 of 4 tables"},
		"not subscribed":  {seen: `"slots": {}`, want: failing + "disabled or missing.*\n"},
		"retrying":        {seen: healthy, logged: fmt.Sprintf(failure, 9, "0/20"), want: failing + "no column.*\n"},
		"cured":           {seen: healthy, logged: fmt.Sprintf(failure, 9, "0/1F"), want: "closed"},
		"another's error": {seen: healthy, logged: fmt.Sprintf(failure, 8, "0/20"), want: "closed"},
		"a missing slot":  {seen: waits, want: lost},
		"an invalid slot": {seen: waits + `, "sourceslots": {"pgrun_import_shop": {"islost": true}}`, want: lost},
		"a dead source": {seen: waits + `, "sourceerror": "timeout"`,
			logged: `"backend_type":"logical replication apply worker","message":"no publisher"`,
			want:   "import-source-unreachable broken=false: .*timeout.*import-undo.yml -e ignore=source.*\n"},
		"a wrong row": {seen: healthy + `, "copies": {"shop": {"mismatches": [{"table": "s.t", "rows": "key 7"}]}}`,
			want: "import-copy-differs .*s.t .key 7.*recopy=true.*\n[^`]*$"},
		"wrong again": {seen: healthy + `, "copies": {"shop": {"mismatches": [{"table": "s.t", "cure": "rewrite"}]}}`,
			want: "import-copy-differs .*rewrite; then run `pgrun import.yml`\n"},
		"stalled": {seen: healthy + `, "blocker": {"pid": 4, "role": "r", "database": "d", "seconds": 600}`,
			want: "import-copy-stalled .*pid 4 .role r, database d, open for at least 10 min.*\n"},
		"a failing copy": {seen: healthy + `, "copies": {"shop": {"copying": ["t"]}}`,
			logged: `"backend_type":"logical replication worker","message":"bad","context":"COPY t, line 1"`,
			want:   failing + "cannot copy the table t: .*bad.*\n"},
		"a failing row": {seen: healthy,
			logged: `"message":"bad","context":"origin \"pg_9\" for relation \"s.t\", finished at 0/20"`,
			want:   failing + "fails on the table s.t: .*bad.*\n"},
		"a large table": {seen: receives + slot + `, "pg_9_sync_1_2": {"lag": 80, "retained": 80, "left": 20}}`,
			want: "import-slot-near-limit broken=false.*\n.*lag_bytes:5 left_bytes:20 retained_bytes:80"},
	} {
		c.plan = `"following"`
		t.Run(name, c.check)
	}
}

func TestStatusOfOtherPhases(t *testing.T) {
	const switched, slot = `"switched", "is_clean": true, "has_rollback": true`, `"slots": {"pgrun_import_back_shop": `
	for name, c := range map[string]statusCase{
		"no import": {want: `\[\]`},
		"a source": {blocked: []string{"crm", "shop"}, want: "closed partly=false .*blocked connections to these " +
			"databases: crm, shop"},
		"a part of one": {blocked: []string{"shop"}, want: "closed partly=true"},
		"switching":     {plan: `"switching"`, want: "import-unfinished broken=true.*import-switchover.yml.*\nclosed"},
		"returning":     {plan: `"returning"`, want: "import-unfinished broken=true.*import-undo.yml.*\nclosed"},
		"not cleaned":   {plan: `"switched"`, seen: `"slots": {}`, want: `import-unfinished broken=false.*\n\[\]`},
		"a late write": {plan: `"switched", "is_clean": true`, seen: `"copies": {"shop": {"unfenced": ["s.t"]}}`,
			want: "import-source-written broken=false.*s.t.*ignore=writes.*\n"},
		"lost":          {plan: switched, blocked: []string{"shop"}, want: "import-unfinished broken=true.*ignore=rows.*\n"},
		"undone":        {plan: `"undone"`, want: "closed partly=false .*rolled back"},
		"flows back":    {plan: switched, seen: slot + `{"isactive": true, "lag": 2000}}`, want: `\[.*old is 2.0 kB behind`},
		"does not flow": {plan: switched, seen: slot + "{}}", want: "import-rollback-failing broken=false.*\n"},
		"no slot":       {plan: switched, seen: `"slots": {}`, want: "import-slot-lost broken=false.*finish=true.*\n"},
	} {
		t.Run(name, c.check)
	}
}
