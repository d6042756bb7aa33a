package layout

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
)

func TestListSteps(t *testing.T) {
	for text, want := range map[string]string{
		"": "",
		"to end it, run `a; b` on db1; or edit it, and run `pgrun site.yml`": "To end it, run on db1:|a; b|" +
			"Or edit it, and run:|pgrun site.yml",
		"run `pgrun a.yml`, which sets it, then run `pgrun b.yml`": "Run this command, which sets it:|pgrun a.yml|" +
			"Then run:|pgrun b.yml",
		"run `a` on db1, which may cause a failover": "Run this command on db1, which may cause a failover:|a",
		"`pgrun logs` shows more":                    "This command shows more:|pgrun logs",
		"run `pgrun a.yml`, or `pgrun b.yml`.":       "Run:|pgrun a.yml|Or run:|pgrun b.yml",
		"run `mount /x`, and check it":               "Run:|mount /x|Then check it.",
		"run `a` on each member":                     "Run on each member:|a",
		"roll it back: `pgrun undo.yml`":             "Roll it back:|pgrun undo.yml",
		"wait (a; see `pgrun status`)":               "Wait (a; see `pgrun status`).",
		"set `a: b` for \"c; d\"":                    "Set `a: b` for \"c; d\"",
		"as a superuser: SET a = 1; SELECT 2;":       "As a superuser: SET a = 1; SELECT 2;",
		"add:\n  a; b":                               "Add:\n  a; b",
		"work_mem limits it; etcd restarts":          "work_mem limits it.|etcd restarts.",
		"run this again with -e force=true":          "Run this again with -e force=true",
		"repair it: `pgrun status` has the cause":    "Repair it. This command has the cause:|pgrun status",
		"Wait. `pgrun logs` shows why.":              "Wait.|This command shows why:|pgrun logs",
		"omit -e set=A; df -h shows it":              "Omit -e set=A|df -h shows it.",
		"orders has taken over; it is down":          "orders has taken over.|It is down.",
		"use `sudo a` on db1":                        "Use this command on db1:|sudo a",
		"run `half":                                  "Run `half.",
	} {
		var lines []string
		for _, step := range ListSteps(advice.Format(text+"%s", "")) {
			lines = append(lines, strings.TrimSuffix(step.Sentence+"|"+step.Command, "|"))
		}
		if got := strings.Join(lines, "|"); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestStepKeepsBackticksInCommand(t *testing.T) {
	const command = "psql -c 'DROP ROLE \"a`; run `b\"'"
	if steps := ListSteps(advice.RunOn("db1", command)); len(steps) != 1 || steps[0].Command != command {
		t.Errorf("got %q", steps)
	}
}
