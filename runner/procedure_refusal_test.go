package runner_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestARollbackIsOfferedOnlyBeforeThePointOfNoReturn(t *testing.T) {
	p := runner.Procedure{Playbook: "move.yml", UndoPlaybook: "move-undo.yml",
		Steps: []runner.Step{{Action: "copy"}, {Action: "delete", NoReturn: true}}, Undo: []runner.Step{{Action: "undo"}}}
	for step, want := range map[string]bool{"copy": true, "undo": true, "delete": false, "renamed": false} {
		refusal := p.Refusal(nil, runner.Journal{Step: step}).Error()
		if strings.Contains(refusal, p.UndoPlaybook) != want {
			t.Errorf("at %s: %s", step, refusal)
		}
	}
}
