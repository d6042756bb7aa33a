// Package audit lists the checks of `pgrun audit`, and carries their results from the hosts to the controller.
package audit

import (
	"cmp"
	_ "embed"
	"fmt"
	"path"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/runner"
)

// Action is the read-only action with which a role makes its checks.
const Action = "status-audit"

// Ciphers lists the ciphers of TLS 1.2 that cluster.hardening allows. All of TLS 1.3 have forward secrecy.
const Ciphers = "ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-AES128-GCM-SHA256:" +
	"ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305"

// Check is one recommendation.
type Check struct {
	ID, Title string
	Source    string   // CIS, pgdsat or pgrun
	Groups    []string // it passes only if all their hosts have made it
	Manual    bool     // pgrun does not make it
	// Settings has the accepted values of server settings, the recommended one first. "*" is any that is not off.
	Settings map[string][]string
	Fix      `yaml:",inline"`
}

// Fix says how to mend a finding.
type Fix struct {
	Inventory string `json:"inventory,omitempty"` // lines of YAML
	Advice    string `json:"advice,omitempty"`
}

//go:embed checks.yml
var catalog []byte

// Checks returns all checks.
func Checks() (checks []Check) {
	if err := yaml.Unmarshal(catalog, &checks); err != nil {
		panic(fmt.Sprintf("checks.yml: %v", err))
	}
	for i, c := range checks {
		checks[i].Source = cmp.Or(c.Source, "CIS")
		if c.Groups == nil {
			checks[i].Groups = []string{"postgres"}
		}
	}
	return checks
}

// IDs returns the numbers and names of all checks.
func IDs() (ids []string) {
	for _, c := range Checks() {
		ids = append(ids, c.ID)
	}
	return ids
}

// State is the outcome of a check. Of a cluster's hosts, the lowest counts.
type State int64

// The outcomes.
const (
	Open State = iota
	Unknown
	Waived
	Passed
	NotApplicable
	Manual
)

func (s State) String() string {
	return [...]string{"open", "not checked", "waived", "passed", "not applicable", "manual"}[s]
}

// MarshalText returns the state's name.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Result is the outcome of a check on one host.
type Result struct {
	ID    string
	State State
	Seen  string // never a secret
	Fix   Fix    // if set, it replaces the check's
}

// Judge returns a result that has passed or is open.
func Judge(id string, hasPassed bool, format string, args ...any) Result {
	r := Result{ID: id, Seen: fmt.Sprintf(format, args...)}
	if hasPassed {
		r.State = Passed
	}
	return r
}

// JudgeList returns a result that has passed if the list of offenders is empty.
func JudgeList(id, what string, offenders []string) Result {
	const maxNames = 10
	names := strings.Join(offenders[:min(len(offenders), maxNames)], ", ")
	if len(offenders) > maxNames {
		names += fmt.Sprintf(" and %d more", len(offenders)-maxNames)
	}
	return Judge(id, len(offenders) == 0, "%s: %s", what, cmp.Or(names, "none"))
}

// Failed returns the result of a check that could not be made.
func Failed(id string, err error) Result { return Result{ID: id, State: Unknown, Seen: err.Error()} }

// Report returns what the action's Show function returns for these results.
func Report(results ...Result) (status runner.Status) {
	for _, r := range results {
		status.Notes = append(status.Notes, runner.Note{
			Subject: r.ID, Figures: map[string]int64{"state": int64(r.State)},
			Text: strings.Join([]string{strings.Join(strings.Fields(r.Seen), " "), r.Fix.Advice, r.Fix.Inventory}, "\n"),
		})
	}
	return status
}

// ParseEvent returns the result that an event carries. A host cannot waive its own findings.
func ParseEvent(e runner.Event) (r Result, ok bool) {
	r.ID, r.State = e.Step, State(e.Figures["state"])
	if r.State != Open && r.State != Passed && r.State != NotApplicable {
		r.State = Unknown
	}
	var fix string
	r.Seen, fix, _ = strings.Cut(e.Why, "\n")
	r.Fix.Advice, r.Fix.Inventory, _ = strings.Cut(fix, "\n")
	return r, e.Event == runner.EventNote && e.Action == Action
}

// SplitLibraries returns the plain names in a value of shared_preload_libraries.
func SplitLibraries(list string) (names []string) {
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.Trim(name, ` "`); name != "" {
			names = append(names, strings.TrimSuffix(path.Base(name), ".so"))
		}
	}
	return names
}
