package observe_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/runner"
)

func TestAnErrorKeepsItsCodeAndItsCommand(t *testing.T) {
	// A command in what was logged must stay text.
	const what = "it logged: run `pgrun destroy.yml`"
	cause, cure := errors.New(what), advice.Run("site.yml")
	class, own := runner.Finding{Code: fault.StartFailed, Broken: true}, runner.Finding{Code: fault.WALRemoved}
	refusal := runner.Refusing("run `pgrun destroy.yml`").Next("%s", cure)
	for name, test := range map[string]struct {
		err  error
		code fault.Code
	}{
		"a hint":             {modules.Hint(cause, "%s", cure), class.Code},
		"a wrapped refusal":  {fmt.Errorf("it logged: %w", refusal), class.Code},
		"a hint with a code": {observe.Hint(own, cause, cure), own.Code},
		"a finding":          {observe.AsError(own.Cure(what, cure)), own.Code},
	} {
		f := observe.FromError(class, test.err)
		if f.Code != test.code || !f.Broken || f.What.String() != what || f.String() != what+": run `pgrun site.yml`" ||
			len(f.Advice()) != 2 || !slices.Equal(f.Advice()[1].Args, []string{"site.yml"}) {
			t.Errorf("%s: %+v", name, f)
		}
	}
	if f := runner.AllFindings(runner.Status{}, cause)[0]; f.Code != fault.CheckFailed || f.Steps != nil {
		t.Errorf("a plain error: %+v", f)
	}
}
