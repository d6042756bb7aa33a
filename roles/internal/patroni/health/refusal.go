package health

import (
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

// RefuseFindings returns one refusal for all findings, or nil if there are none. The first gives the headline.
func RefuseFindings(findings []runner.Finding) error {
	if len(findings) == 0 {
		return nil
	}
	refusal := runner.Refusing("%s", findings[0].What)
	var sentences []advice.Text
	for _, f := range findings {
		sentences = append(sentences, advice.Say("Also, ").Add(f.What))
		if detail := f.Why.TrimSuffix("."); !slices.ContainsFunc(sentences, detail.Equal) {
			sentences = append(sentences, detail)
		}
		refusal = refusal.Advise(f.Steps...)
	}
	return refusal.Because("%s", advice.Join(sentences[1:], ". "))
}
