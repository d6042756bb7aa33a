// Package audit lists the checks of `pgrun audit`, and carries their results from the hosts to the controller.
package audit

import (
	"cmp"
	_ "embed"
	"fmt"
	"path"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/status/record"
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
	Hardening bool   `json:"-"`                   // cluster.hardening mends it, with Inventory if there is any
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
func IDs() []string {
	return lists.Map(Checks(), func(c Check) string { return c.ID })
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
	return Judge(id, len(offenders) == 0, "%s: %s", what, cmp.Or(lists.JoinFirst(offenders, maxNames), "none"))
}

// Failed returns the result of a check that could not be made.
func Failed(id string, err error) Result { return Result{ID: id, State: Unknown, Seen: err.Error()} }

// reported is a Result as a host sends it. It has a number for the state, whose JSON is a name.
type reported struct {
	Result
	State int64
}

// maxSeen limits Result.Seen, which may quote whatever a user has named or set.
const maxSeen = 4 << 10

// Report returns what the action's Show function returns for these results.
func Report(results ...Result) (status runner.Status) {
	for _, r := range results {
		r.Seen = strings.Join(strings.Fields(r.Seen), " ")
		r.Seen = strings.ToValidUTF8(r.Seen[:min(len(r.Seen), maxSeen)], "")
		record.Add(&status, reported{r, int64(r.State)})
	}
	return status
}

// ParseEvent returns the result that an event carries. A host cannot waive its own findings.
func ParseEvent(e runner.Event) (Result, bool) {
	sent, ok := record.Parse[reported](e)
	r := sent.Result
	if r.State = State(sent.State); r.State != Open && r.State != Passed && r.State != NotApplicable {
		r.State = Unknown
	}
	return r, ok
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
