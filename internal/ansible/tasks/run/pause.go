package run

import (
	"cmp"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/modules"
)

// runPause waits for a time, or for the user. One host does so for all.
func (s *step) runPause(scope *variables.Scope) (tasks.Outcome, error) {
	args, err := tasks.Decode[*tasks.PauseArgs](s.catalog, s.task, scope)
	if err != nil {
		return tasks.Outcome{}, err
	}
	began, met, echo := time.Now(), &tasks.Met{}, args.Echo == nil || *args.Echo
	unit, unitName := time.Minute, "minutes"
	if args.Seconds != nil {
		unit, unitName = time.Second, "seconds"
	}
	if count := cmp.Or(args.Seconds, args.Minutes); count != nil {
		s.unlessNoLog(s.status)(args.Prompt)
		err = modules.Pause(s.ctx, max(time.Duration(*count)*unit, time.Second))
	} else {
		prompt := s.Engine.Masked(cmp.Or(args.Prompt, "Press Enter to continue"))
		met, err = s.query(s.ctx, tasks.Query{Kind: tasks.QueryPrompt, Subjects: []string{prompt}, NoEcho: !echo})
	}
	if err != nil {
		return tasks.Outcome{}, err
	}
	const layout = time.DateTime + ".000000"
	took := time.Since(began)
	result := value.Set(value.Set(newResult(false), "user_input", value.Text(met.Answer)), "echo", value.Bool(echo))
	value.Set(value.Set(result, "start", value.Text(began.Format(layout))), "stop", value.Text(time.Now().Format(layout)))
	value.Set(value.Set(result, "delta", value.Int(int(took.Seconds()))), "rc", value.Int(0))
	value.Set(result, "stdout", value.Text(fmt.Sprintf("Paused for %.2f %s", float64(took)/float64(unit), unitName)))
	return tasks.Outcome{Result: value.Exact{Node: value.Set(result, "stderr", value.Text(""))}}, nil
}
