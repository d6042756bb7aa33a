package observe

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// AsError returns an error with a finding's text, for a check that gates and the status share.
func AsError(f runner.Finding) error { return f.Wrap(&f.Problem) }

// Hint is modules.Hint for an error that the status reports too, as a finding of that class.
func Hint(class runner.Finding, err error, cure advice.Text) error {
	return class.WithCure(cure).Wrap(modules.Hint(err, "%s", cure))
}

// FromError returns an error as a finding of a class. The error's own code, if it has one, replaces that of the class.
func FromError(class runner.Finding, err error) runner.Finding {
	own := class.From(err)
	class.Code, class.Problem, class.Harm = own.Code, own.Problem, cmp.Or(own.Harm, class.Harm)
	return class
}

// ListTexts returns the text of each finding.
func ListTexts(findings []runner.Finding) []string {
	return lists.Map(findings, runner.Finding.String)
}

// DescribeUnread returns the finding for a service whose files have changed since it read them.
func DescribeUnread(title string, files []string) runner.Finding {
	return runner.Finding{Code: fault.ReloadNeeded, Object: title}.Cure(
		fmt.Sprintf("%s has not read %s since the last change", title, strings.Join(files, ", ")), advice.Run("site.yml"))
}
