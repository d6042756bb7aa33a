package census

import (
	"context"
	"errors"
	"fmt"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Result is what a procedure has to tell the operator about its censuses. It stays on the host until the procedure's
// last step: a run that resumes a killed one cannot repeat the comparison, since clients have changed the data.
type Result struct {
	Reports  []string `json:"reports"`
	Warnings []string `json:"warnings"`
	Failure  string   `json:"failure"` // fails the run; "" if the outcome is as planned

	Format release.Format `json:"format"`
}

// ResultFile returns the file of a stored Result, which the procedure removes in its last step.
func ResultFile(v *runner.View, procedure string) string { return File(v, procedure+"-result") }

// Report adds a line to the run's report.
func (r *Result) Report(format string, args ...any) {
	r.Reports = append(r.Reports, fmt.Sprintf(format, args...))
}

// Warn adds a warning.
func (r *Result) Warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// Err returns the failure as an error, or nil.
func (r *Result) Err() error {
	if r.Failure == "" {
		return nil
	}
	return errors.New(r.Failure)
}

// Show passes the reports and warnings to the operator. The failure is left to the caller. A nil Result shows nothing.
func (r *Result) Show(t *runner.Target) {
	if r == nil {
		return
	}
	for _, line := range r.Reports {
		t.Report(line, 0)
	}
	for _, line := range r.Warnings {
		t.Warn("%s", line)
	}
}

// Save stores the result of the procedure on this host.
func (r *Result) Save(ctx context.Context, t *runner.Target, procedure string) error {
	apply := func(ctx context.Context, h modules.Host) error {
		return saveJSON(ctx, h, ResultFile(t.View, procedure), r)
	}
	return t.Ensure(ctx, modules.Always("result of the census", modules.Change{Summary: "saved", Apply: apply,
		Label: modules.Verb("save").Of("the result of the catalog comparison").Internal()}))
}

// LoadResult returns the result of the procedure that this host has stored, or nil if there is none.
func LoadResult(ctx context.Context, t *runner.Target, procedure string) (*Result, error) {
	return loadJSON[Result](ctx, t, ResultFile(t.View, procedure))
}
