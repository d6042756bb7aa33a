package pgmonitor_test

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner"
)

func TestRecord(t *testing.T) {
	h, recorder := fake.New(), pgmonitor.New().(platform.Recorder)
	last := runner.LastRun{User: `corp\ann@laptop`, Playbook: "site.yml", Ended: time.Unix(1e9, 0), Changed: 3,
		Failed: true}
	if err := recorder.Record(t.Context(), h, last); err != nil || h.Log() != "" {
		t.Fatalf("a host that nobody watches: %v\n%s", err, h.Log())
	}
	h.PutDir(textfiles.Dir, modules.Root(0o755))
	if err := recorder.Record(t.Context(), h, last); err != nil {
		t.Fatal(err)
	}
	const want = `# HELP pgrun_run_end_timestamp_seconds When the last run of pgrun ended here.
# TYPE pgrun_run_end_timestamp_seconds gauge
pgrun_run_end_timestamp_seconds{user="corp\\ann@laptop",playbook="site.yml"} 1000000000
# HELP pgrun_run_changed_steps How many steps it changed.
# TYPE pgrun_run_changed_steps gauge
pgrun_run_changed_steps{user="corp\\ann@laptop",playbook="site.yml"} 3
# HELP pgrun_run_failed Whether it failed, or lost its connection.
# TYPE pgrun_run_failed gauge
pgrun_run_failed{user="corp\\ann@laptop",playbook="site.yml"} 1
`
	if got := h.Content(textfiles.Dir + "/pgrun_run.prom"); got != want {
		t.Errorf("got:\n%s", got)
	}
}
