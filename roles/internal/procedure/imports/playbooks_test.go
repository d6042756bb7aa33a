package imports_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/runner"
)

// playbookCase is a run on the leader of a cluster that imports the database shop, and its outcome.
type playbookCase struct {
	plan    importstate.Plan // without a phase, no import is open
	given   string           // NAME=VALUE, with spaces
	isLost  bool             // shop blocks connections on the leader
	refused string           // the operation that finds an obstacle
	risk    string           // the value of -e ignore that accepts the obstacle
	problem string           // a part of the error; "" for success
	events  string           // the operations that change something, and the changes of the ports
	phase   importstate.Phase
}

// fakeHelper stands in for the helper command, and for Patroni's record of the ports.
type fakeHelper struct {
	refused, risk string
	events        []string
}

func (f *fakeHelper) answer(input []byte, isChange bool) (string, error) {
	var request importer.Request
	if err := json.Unmarshal(input, &request); err != nil {
		return "", err
	}
	event := string(request.Operation)
	if request.IsReverse {
		event += " reverse"
	}
	if isChange {
		f.events = append(f.events, event)
	}
	var reply importer.Reply
	if event == f.refused {
		reply.Obstacles = []importer.Obstacle{{What: "an obstacle", Fix: advice.Say("remove it"), Ignore: f.risk}}
	}
	text, err := json.Marshal(reply)
	return string(text), err
}

func (f *fakeHelper) install(t *testing.T, h *fake.Host) {
	h.AddUser("postgres", 105, "/var/lib/postgresql", "/bin/sh")
	work := func(c modules.Command) (string, error) {
		dir := path.Clean(c.Argv[len(c.Argv)-1])
		reply, err := f.answer([]byte(h.Content(dir+importer.RequestFile)), true)
		h.Put(dir+importer.ReplyFile, reply)
		return "", err
	}
	h.Answer(work, program.ArgvNow(t.Context(), h, importer.WorkCommand())...)
	h.Answer(work, "systemd-run")
	h.Answer(func(c modules.Command) (string, error) { return f.answer(c.Stdin, false) },
		program.ArgvNow(t.Context(), h, importer.InspectCommand())...)
	config := []byte("{}")
	h.Handle("*", "http://10.0.0.1:8008/config", func(r modules.Request) (*modules.Response, error) {
		if _, flag, isOfPorts := strings.Cut(string(r.Body), `"closed":`); isOfPorts {
			config, f.events = r.Body, append(f.events, fmt.Sprint("ports closed=", strings.HasPrefix(flag, "true")))
		} else if r.Method == "PATCH" {
			f.events = append(f.events, "release slots")
		}
		return &modules.Response{Status: 200, Body: config}, nil
	})
}

// storePlan replaces the plan of startFollowing.
func (c playbookCase) storePlan(t *testing.T, target *runner.Target, h *fake.Host, earlier *importstate.Plan) error {
	if c.plan.Phase == "" {
		return earlier.Close(t.Context(), h, target.View)
	}
	c.plan.Source = importer.Source{Hosts: []string{"old"}, Ports: []string{"5432"}, User: "postgres"}
	c.plan.Databases = []string{"shop"}
	c.plan.Replace(earlier)
	return c.plan.Write(t.Context(), h, target.Observer)
}

func (c playbookCase) run(t *testing.T, steps []runner.Step) {
	target, h, read := startFollowing(t)
	if err := c.storePlan(t, target, h, read()); err != nil {
		t.Fatal(err)
	}
	target.Given = map[string]string{}
	for variable := range strings.FieldsSeq(c.given) {
		name, value, _ := strings.Cut(variable, "=")
		target.Given[name] = value
	}
	h.Answer(func(modules.Command) (string, error) {
		if c.isLost {
			return `["shop"]`, nil
		}
		return "[]", nil
	}, "/usr/lib/postgresql/17/bin/psql")
	helper := &fakeHelper{refused: c.refused, risk: c.risk}
	helper.install(t, h)
	problem := ""
	if err := runSteps(t, target, steps); err != nil {
		problem = err.Error()
	}
	events, phase := strings.Join(helper.events, ", "), cmp.Or(read(), &importstate.Plan{Phase: closed}).Phase
	if !strings.Contains(problem, c.problem) || (problem == "") != (c.problem == "") || events != c.events {
		t.Errorf("got %q after %q, want %q after %q", problem, events, c.problem, c.events)
	}
	if want := cmp.Or(c.phase, c.plan.Phase, closed); phase != want {
		t.Errorf("the phase is %s, want %s", phase, want)
	}
}

// closed stands for the absence of a procedure state.
const closed importstate.Phase = "closed"

func runSteps(t *testing.T, target *runner.Target, steps []runner.Step) error {
	actions := map[string]runner.Action{}
	for _, action := range attach.Patroni(runner.Section[*patroni.Role](target.View)).(runner.Actor).Actions() {
		actions[action.Name] = action
	}
	for _, step := range steps {
		if err := actions[step.Action].Do(t.Context(), target); err != nil {
			return err
		}
	}
	return nil
}

func runPlaybookCases(t *testing.T, steps []runner.Step, cases map[string]playbookCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { c.run(t, steps) }) })
	}
}

func planIn(phase importstate.Phase) importstate.Plan {
	return importstate.Plan{Phase: phase, IsCopied: true}
}

func planWithRollback() importstate.Plan {
	return importstate.Plan{Phase: importstate.Switched, IsCopied: true, HasRollback: true, IsClean: true}
}

func TestARefusedSwitchoverChangesNothing(t *testing.T) {
	following := planIn(importstate.Following)
	runPlaybookCases(t, importstate.Switchover().Steps, map[string]playbookCase{
		"no import":           {problem: "no import is open"},
		"an incomplete copy":  {plan: importstate.Plan{Phase: importstate.Following}, problem: "not ready"},
		"an early finish":     {plan: following, given: "finish=true", problem: "not ready"},
		"during a rollback":   {plan: planIn(importstate.Undoing), problem: "not ready"},
		"after a rollback":    {plan: planIn(importstate.Undone), problem: "not ready"},
		"an obstacle":         {plan: following, refused: "review", problem: "an obstacle"},
		"an unaccepted risk":  {plan: following, refused: "review", risk: importer.IgnoreRollback, problem: "an obstacle"},
		"an unsafe takeover":  {plan: following, given: "ignore=source", refused: "salvage", problem: "an obstacle"},
		"a lost switchover":   {plan: planWithRollback(), isLost: true, problem: "has lost the commit"},
		"a finish after that": {plan: planWithRollback(), isLost: true, given: "finish=true", problem: "has lost the commit"},
	})
}

func TestARefusedUndoChangesNothing(t *testing.T) {
	forced := planWithRollback()
	forced.IsForced = true
	const ignored = "a source that is ignored"
	runPlaybookCases(t, importstate.Procedure().Undo, map[string]playbookCase{
		"no source, opening":     {plan: planIn(importstate.Opening), given: "ignore=source", problem: ignored},
		"no source, switched":    {plan: planWithRollback(), given: "ignore=rows,source", problem: ignored},
		"no source, going back":  {plan: planIn(importstate.SwitchingBack), given: "ignore=source", problem: ignored},
		"finishing":              {plan: planIn(importstate.Finishing), given: "ignore=rows", problem: "no rollback"},
		"no reverse replication": {plan: planIn(importstate.Switched), problem: "no reverse replication"},
		"after a takeover":       {plan: forced, problem: "no reverse replication"},
		"a lost switchover":      {plan: planWithRollback(), isLost: true, problem: "has lost the commit"},
		"an obstacle":            {plan: planWithRollback(), refused: "review reverse", problem: "an obstacle"},
	})
}

func TestTheOrderOfASwitchover(t *testing.T) {
	const cleaned = "unsubscribe, unpublish"
	runPlaybookCases(t, importstate.Switchover().Steps, map[string]playbookCase{
		"a copy that differs": {plan: planIn(importstate.Following), refused: "copy", problem: "an obstacle", events: "copy"},
		"without a rollback": {plan: planIn(importstate.Following), given: "ignore=rollback", refused: "review",
			risk: importer.IgnoreRollback, events: "copy, drain, open, ports closed=false, prove, " + cleaned,
			phase: importstate.Switched},
		"no rollback can be prepared": {plan: planIn(importstate.Following), refused: "stage reverse",
			problem: "an obstacle", events: "copy, stage reverse"},
		"without the source": {plan: planIn(importstate.Following), given: "ignore=source",
			events: "salvage, ports closed=false, open, unsubscribe", phase: importstate.Switched},
		"interrupted in the drain": {plan: planIn(importstate.Switching), refused: "review", problem: "an obstacle",
			events: "reopen", phase: importstate.Following},
		"interrupted with clients in": {plan: planIn(importstate.Opening), refused: "retract",
			events: "retract, open, ports closed=false, prove, " + cleaned, phase: importstate.Switched},
		"a late write": {plan: planIn(importstate.Switched), refused: "prove", risk: importer.IgnoreWrites,
			problem: "an obstacle", events: "prove, " + cleaned},
		"a finish after that": {plan: planWithRollback(), given: "finish=true", refused: "prove",
			risk: importer.IgnoreWrites, problem: "an obstacle"},
		"repeated":     {plan: planWithRollback()},
		"finish=false": {plan: planWithRollback(), given: "finish=false"},
		"finish": {plan: planIn(importstate.Switched), given: "finish=true",
			events: "unsubscribe reverse, " + cleaned + ", remove", phase: closed},
		"a finish that cannot end the rollback": {plan: planWithRollback(), given: "finish=true",
			refused: "unsubscribe reverse", problem: "an obstacle", events: "unsubscribe reverse"},
	})
}

func TestTheOrderOfAnUndo(t *testing.T) {
	const abandoned = "unsubscribe reverse, ports closed=true, open reverse, unsubscribe, unpublish, remove"
	runPlaybookCases(t, importstate.Procedure().Undo, map[string]playbookCase{
		"no import":           {},
		"repeated":            {plan: planIn(importstate.Undone)},
		"before a switchover": {plan: planIn(importstate.Following), events: abandoned, phase: importstate.Undone},
		"without the new rows": {plan: planIn(importstate.Switched), given: "ignore=rows", events: abandoned,
			phase: importstate.Undone},
		"without the source": {plan: planIn(importstate.Following), given: "ignore=source", phase: importstate.Undone,
			events: "unsubscribe reverse, ports closed=true, open reverse, unsubscribe, remove"},
		"a slot in use is not dropped": {plan: planIn(importstate.Undoing), refused: "unsubscribe", problem: "an obstacle",
			events: "unsubscribe reverse, ports closed=true, open reverse, unsubscribe"},
		"a source that cannot be opened": {plan: planIn(importstate.Switched), given: "ignore=rows",
			refused: "unsubscribe reverse", problem: "an obstacle", events: "unsubscribe reverse"},
		"a copy that differs": {plan: planWithRollback(), refused: "copy reverse", problem: "an obstacle",
			events: "copy reverse"},
		"with all rows": {plan: planWithRollback(), phase: importstate.Undone, events: "copy reverse, drain reverse, " +
			"ports closed=true, open reverse, prove reverse, unsubscribe, unsubscribe reverse, release slots, " +
			"unpublish reverse, remove"},
		"a drain that fails": {plan: planWithRollback(), refused: "drain reverse", problem: "an obstacle",
			events: "copy reverse, drain reverse, reopen reverse"},
		"nothing is dropped until the source is open": {plan: planWithRollback(), refused: "open reverse",
			problem: "an obstacle", events: "copy reverse, drain reverse, ports closed=true, open reverse",
			phase: importstate.Undoing},
	})
}

func TestAnEarlierCopyIsDeletedOnlyWithConsent(t *testing.T) {
	undone := planIn(importstate.Undone)
	runPlaybookCases(t, importstate.Procedure().Steps[:3], map[string]playbookCase{
		"without": {plan: undone, problem: "the copy of the earlier import is deleted", events: "rehearse"},
		"with":    {plan: undone, given: "consent=main", events: "rehearse, ports closed=true", phase: importstate.Following},
	})
	runPlaybookCases(t, importstate.Procedure().Steps[:1], map[string]playbookCase{
		"a rehearsal deletes nothing": {plan: undone, given: "rehearse=true", events: "rehearse"},
	})
}

func TestAnOpenImportRefusesOtherVariables(t *testing.T) {
	following := planIn(importstate.Following)
	following.Excluded.Schemas = []string{"b", "a"}
	runPlaybookCases(t, importstate.Procedure().Steps[:1], map[string]playbookCase{
		"none":       {plan: following},
		"the same":   {plan: following, given: "from=postgresql://postgres@old databases=shop exclude_schemas=a,b"},
		"a source":   {plan: following, given: "from=postgresql://postgres@old:5433", problem: "already imports"},
		"databases":  {plan: following, given: "databases=shop,crm", problem: "already imports"},
		"schemas":    {plan: following, given: "exclude_schemas=a", problem: "leaves out other"},
		"extensions": {plan: following, given: "exclude_extensions=a", problem: "leaves out other"},
		"rehearse":   {plan: following, given: "rehearse=true", problem: "cannot rehearse"},
	})
}
