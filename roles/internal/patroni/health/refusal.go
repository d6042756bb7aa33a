package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// RefuseFindings returns one refusal for all findings, or nil if there are none. The first gives the headline.
func RefuseFindings(findings []runner.Finding) error {
	if len(findings) == 0 {
		return nil
	}
	var sentences, steps []string
	for _, f := range findings {
		sentences = append(sentences, "Also, "+cmp.Or(f.What, f.Text))
		if detail := strings.TrimSuffix(f.Detail, "."); detail != "" && !slices.Contains(sentences, detail) {
			sentences = append(sentences, detail)
		}
		if step := f.Advice.String(); step != "" && !slices.Contains(steps, step) {
			steps = append(steps, step)
		}
	}
	refusal := runner.Refusing("%s", cmp.Or(findings[0].What, findings[0].Text))
	refusal.Why, refusal.Steps = strings.Join(sentences[1:], ". "), steps
	return refusal
}
