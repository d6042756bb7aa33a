package auditreport

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/runner"
)

// newHost returns a member that has passed all checks but 7.2, for which it sends these states.
func newHost(name, waiver string, states ...audit.State) *Host {
	h := &Host{Peer: runner.Peer{Name: name, Groups: []string{"postgres"}}, Waivers: map[string]string{"7.2": waiver}}
	for _, id := range audit.IDs() {
		if id != "7.2" {
			h.Results = append(h.Results, audit.Judge(id, true, "fine"))
		}
	}
	for _, state := range states {
		result := audit.Result{ID: "7.2", State: state, Seen: "a\nb", Fix: audit.Fix{Inventory: "c:\n  d: 1"}}
		h.AddEvent(runner.Event{Event: runner.EventRecord, Action: audit.Action, Record: audit.Report(result).Records[0]})
	}
	return h
}

func TestWorstHostCounts(t *testing.T) {
	passed := newHost("db1", "", audit.Passed)
	for name, c := range map[string]struct {
		first, second *Host
		want          audit.State
		isOK          bool
	}{
		"all pass":          {passed, newHost("db2", "", audit.Passed), audit.Passed, true},
		"one is exempt":     {passed, newHost("db2", "", audit.NotApplicable), audit.Passed, true},
		"one is open":       {passed, newHost("db2", "", audit.Open), audit.Open, false},
		"one is silent":     {passed, newHost("db2", ""), audit.Unknown, false},
		"waived":            {passed, newHost("db2", "why", audit.Open), audit.Waived, true},
		"waived and silent": {passed, newHost("db2", "why"), audit.Unknown, false},
		"waived elsewhere":  {newHost("db1", "", audit.Open), newHost("db2", "why", audit.Open), audit.Open, false},
		"waived by a host":  {passed, newHost("db2", "", audit.Waived), audit.Unknown, false},
		"nonsense":          {passed, newHost("db2", "", 99), audit.Unknown, false},
	} {
		r := Build("shop", []*Host{c.first, c.second}, nil)
		if !slices.ContainsFunc(r.List(c.want), func(f Finding) bool { return f.ID == "7.2" }) || r.IsOK() != c.isOK {
			t.Errorf("%s: %s, OK %t", name, r.Summary(), r.IsOK())
		}
		if !slices.ContainsFunc(r.List(audit.Manual), func(f Finding) bool { return f.ID == "4.6" }) {
			t.Errorf("%s: a host has passed a manual check", name)
		}
	}
}

func TestOutputHasWhatWasSeenAndTheFix(t *testing.T) {
	reports := []Report{Build("shop", []*Host{newHost("db1", "", audit.Open), newHost("db2", "", audit.Open)}, nil)}
	var out strings.Builder
	if err := WriteText(&out, reports, false); err != nil {
		t.Fatal(err)
	}
	if err := WriteJSON(&out, reports); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"shop: 1 open, ", "open: CIS 7.2", "seen       db1, db2: a b\n    inventory  c:\n                 d: 1\n",
		`{"event":"cluster","cluster":"shop","ok":false}`,
		`"state":"open","seen":[{"hosts":["db1","db2"],"text":"a b"}],"inventory":"c:\n  d: 1"}`,
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%.1000s", want, &out)
		}
	}
}

func TestHardeningIsNotAdvisedTwice(t *testing.T) {
	h := newHost("db1", "", audit.Passed)
	h.Results = append(h.Results, audit.Result{ID: "5.8"})
	h.Told = map[string]json.RawMessage{"cluster": json.RawMessage(`{"Hardened": true}`)}
	if f := Build("shop", []*Host{h}, nil).Findings[0]; f.Inventory != "pki: {required: true}" ||
		!strings.Contains(f.Advice, "restart") {
		t.Errorf("%+v", f)
	}
}
