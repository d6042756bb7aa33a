package control

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// CostRules gives the scripted role the cost that its text names.
func (s *section) CostRules() []costrule.Rule {
	return []costrule.Rule{{Measure: func(_ context.Context, e *costrule.Estimate) error {
		if kind := runner.CostKind(s.Text); kind == runner.CostBackups || kind == runner.CostClients {
			e.Add(costrule.Item{Key: "thing.text", Kind: kind, Text: "hits " + costrule.Hosts,
				IsEndless: kind == runner.CostClients})
		}
		return nil
	}}}
}

func TestCostsAreAdmittedOrRefused(t *testing.T) {
	for name, x := range map[string]struct {
		kind, typed, consent       string
		check, hasLimit, isRefused bool
	}{
		"a script":           {kind: "backups", isRefused: true},
		"a script's consent": {kind: "backups", consent: "orders"},
		"the name is typed":  {kind: "backups", typed: "orders", hasLimit: true},
		"another answer":     {kind: "backups", typed: "yes", isRefused: true},
		"no answer":          {kind: "backups", typed: "EOF", isRefused: true},
		"consent":            {kind: "backups", typed: "no", consent: "orders"},
		"another's consent":  {kind: "backups", typed: "no", consent: "staging", isRefused: true},
		"a check":            {kind: "backups", typed: "no", check: true},
		"no limit":           {kind: "clients", typed: "no"},
		"a limit":            {kind: "clients", hasLimit: true, isRefused: true},
		"a check's limit":    {kind: "clients", hasLimit: true, check: true, isRefused: true},
	} {
		t.Run(name, func(t *testing.T) {
			l, path := newLab(t), filepath.Join(t.TempDir(), "inventory.yml")
			l.fakes = true
			os.WriteFile(path, []byte(threeHosts), 0o600)
			summary, problems := l.run(threeHosts, "- {hosts: all, roles: [thing]}", func(o *Options) {
				extra := []string{"{thing: {text: " + x.kind + "}}"}
				if x.consent != "" {
					extra = append(extra, "consent="+x.consent)
				}
				o.Inventory = inventory.Load([]string{path}, extra, o.Problems)
				o.Check, o.MaxOutage = x.check, runner.OutageLimit{IsSet: x.hasLimit, Max: time.Hour}
				if x.typed != "" {
					o.ReadAnswer = func(context.Context, bool, func()) (string, error) {
						return x.typed, map[string]error{"EOF": io.EOF}[x.typed]
					}
				}
			})
			hasWarned := slices.ContainsFunc(l.events, func(e runner.Event) bool {
				return e.Event == runner.EventWarning && e.Why == "changing thing.text: hits db1, db2, db3"
			})
			if problems != "" || summary.Kinds[advice.KindRefused] != x.isRefused || hasWarned != (!x.check && !x.isRefused) {
				t.Errorf("%s %+v, warned: %t", problems, summary, hasWarned)
			}
			if x.isRefused && !x.hasLimit && len(l.log) > 0 {
				t.Errorf("did %q", l.log)
			}
		})
	}
}
