// Package advice renders advice for the operator, so that its commands can be pasted. Hosts make the advice, and do not
// know with which flags the operator reaches them.
package advice

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/playbookinfo"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/report"
)

// Inventory is what a Renderer needs of a control.Plan.
type Inventory interface {
	Cluster(host string) string
	ClusterLimit(host string) []string
	Peers(cluster string) []runner.Peer
}

// Renderer completes the advice in the events of one run.
type Renderer struct {
	Inventory Inventory
	// Describe returns the traits of a playbook.
	Describe func(playbook string) playbookinfo.Traits
	// Ran is this run's playbook or subcommand, with the flags that decide what it does, in their short forms.
	Ran []string
	// Flags select the inventory and the login.
	Flags []string
	// LocalFlags are --local and --as, if the run has them.
	LocalFlags []string
	// IsAttended is true if a person reads the output. Commands then have no consent, so that pasting one shows the plan
	// and asks. A script's commands get it, since nobody could answer.
	IsAttended bool
}

// Diagnoser is a reporter that combines faults. That gives new advice, so it calls the renderer itself, afterwards.
type Diagnoser interface {
	RenderWith(render func(runner.Event) runner.Event)
}

// Attach returns a reporter that shows events with their advice rendered.
func (r Renderer) Attach(to report.Reporter) report.Reporter {
	if d, isDiagnoser := to.(Diagnoser); isDiagnoser {
		d.RenderWith(r.render)
		return to
	}
	return relay{to, r}
}

type relay struct {
	report.Reporter
	renderer Renderer
}

func (r relay) Event(e runner.Event) { r.Reporter.Event(r.renderer.render(e)) }

func (r Renderer) render(e runner.Event) runner.Event {
	switch {
	case e.Step == runner.StepDiagnosis && e.Event == runner.EventStart: // a fault without its advice
	case e.Step == runner.StepDiagnosis, e.Event == runner.EventStatus && e.State == runner.Failed:
		e = r.renderFault(e)
	default:
		e.Why = r.renderText(e.Why, e)
	}
	if e.Failure != nil {
		e.Failure = r.renderFailure(*e.Failure, e)
	}
	return e
}

func (r Renderer) renderFault(e runner.Event) runner.Event {
	what, cure := splitFault(e)
	if e.State == runner.Failed {
		cure = r.deferRepeat(cure, e)
	}
	e.Finding.Advice = r.complete(cure, e)
	e.Why = what + e.Finding.Advice.String()
	return e
}

// splitFault sets a fault's advice apart from what is wrong, which may hold users' data.
func splitFault(e runner.Event) (what string, cure advice.Advice) {
	f := e.Finding
	switch {
	case f.What != "" && e.Why == f.Describe(): // an effect
		return e.Why, nil
	case len(f.Advice) > 0:
		// What may lack a quoted log. Why lacks the advice if it was cut.
		if head, isWhole := strings.CutSuffix(e.Why, f.Advice.String()); isWhole {
			return head, f.Advice
		}
		return f.Describe() + ": ", f.Advice
	case f.What == "" && !slices.Contains([]fault.Code{"", fault.Other, fault.CheckFailed, fault.StateUnknown}, f.Code):
		return e.Why, nil // a built-in role that has no advice
	}
	// Roles of other programs have only strings.
	if f.What != "" {
		what = f.Describe() + ": "
	}
	if text, found := strings.CutPrefix(e.Why, what); found {
		return what, advice.Parse(text)
	}
	return e.Why, nil
}

func (r Renderer) renderFailure(f runner.Failure, e runner.Event) *runner.Failure {
	f.Next = slices.Clone(f.Next)
	if len(f.Next) == 0 || f.Next[0] == f.Hint {
		what, hasHint := strings.CutSuffix(f.Error, ": "+f.Hint)
		if f.Hint = r.deferRepeat(advice.Parse(f.Hint), e).String(); hasHint && len(f.Next) == 0 {
			f.Error = what + ": " + f.Hint
		}
	}
	for i, step := range f.Next {
		if i == 0 { // the others come after another step
			step = r.deferRepeat(advice.Parse(step), e).String()
			f.Error = strings.Replace(f.Error, f.Next[0], step, 1)
		}
		f.Next[i] = r.renderText(step, e)
	}
	for _, text := range []*string{&f.Error, &f.What, &f.Why, &f.Hint} {
		*text = r.renderText(*text, e)
	}
	return &f
}

func (r Renderer) renderText(text string, e runner.Event) string {
	return r.complete(advice.Parse(text), e).String()
}

// deferRepeat puts another step first if advice begins by running the very playbook that has just failed.
func (r Renderer) deferRepeat(a advice.Advice, e runner.Event) advice.Advice {
	if len(a) < 2 || !command(a[1].Args).isPlaybook() {
		return a
	}
	if before, isRun := a[0].CutRun(); !isRun || before != "" {
		return a
	}
	c := r.limit(a[1].Args, r.findMember(e))
	if !c.isSame(r.Ran) || len(r.LocalFlags) > 0 && !c.worksLocally(e) || r.Describe(c[0]).IsResumed {
		return a
	}
	return advice.Say("this run has failed, so first repair the cause, which ").Command("logs").Say(" may show; then ").
		Run(a[1].Args...).Add(a[2:])
}

func (r Renderer) complete(a advice.Advice, e runner.Event) (done advice.Advice) {
	for _, p := range a {
		switch c := command(p.Args); {
		case p.Shell != "" && r.Inventory.Cluster(p.Host) == "": // "on each member" is nothing that a script can run
			done = append(done, advice.Part{Words: p.String()})
		case p.Consent != "" && r.IsAttended:
			done = append(done, advice.Part{Words: "on a terminal, and type " + p.Consent + " at the prompt"})
		case len(c) == 0:
			done = append(done, p)
		case c[0] == statusCommand && c.isSame(r.Ran):
			done = referToReport(done)
		default:
			done = append(done, r.completeCommand(c, e)...)
		}
	}
	return done
}

// referToReport stands in for `pgrun status` in its own output. Gates and runbooks share their words with it.
func referToReport(a advice.Advice) advice.Advice {
	if last := len(a) - 1; last >= 0 {
		if before, isRun := a[last].CutRun(); isRun {
			a = a[:last].Say(before + "check ")
		}
	}
	return a.Say("this report")
}

func (r Renderer) completeCommand(c command, e runner.Event) advice.Advice {
	var prompt advice.Advice
	if r.IsAttended {
		c, prompt = r.removeConsent(c)
	}
	if c.needsInventory() && !slices.Contains(c, "-i") {
		member := r.findMember(e)
		c = r.limit(slices.Concat(r.addConsent(c, member), r.Flags), member)
	}
	if c.worksLocally(e) && !slices.Contains(c, "--local") {
		c = slices.Concat(c, r.LocalFlags)
	}
	return advice.Advice{{Args: c}}.Add(prompt)
}

// findMember returns a host of the cluster that an event is about. A monitor host also reports on other clusters.
func (r Renderer) findMember(e runner.Event) string {
	if e.Cluster == "" {
		return e.Host
	}
	for _, p := range r.Inventory.Peers(e.Cluster) {
		if r.Inventory.Cluster(p.Name) == e.Cluster {
			return p.Name
		}
	}
	return ""
}

// removeConsent makes pgrun ask. It says what to answer if nothing else tells which of two clusters is meant.
func (r Renderer) removeConsent(c command) (asking command, prompt advice.Advice) {
	asking, cluster := c.cutConsent()
	isNamed := slices.ContainsFunc(asking, func(arg string) bool { return strings.HasSuffix(arg, "="+cluster) })
	if cluster != "" && !isNamed && r.Describe(c[0]).IsForTwoClusters {
		return asking, advice.Say(" (type " + cluster + " at the prompt)")
	}
	return asking, nil
}

// addConsent adds what a script's command would be rejected without. It never chooses between two clusters.
func (r Renderer) addConsent(c command, host string) command {
	cluster := r.Inventory.Cluster(host)
	if r.IsAttended || cluster == "" || slices.Contains(c, "--check") {
		return c
	}
	if traits := r.Describe(c[0]); traits.IsForTwoClusters || !traits.LacksConsent(c.hasVariable) {
		return c
	}
	return slices.Concat(c, command{"-e", runner.Consent().Name + "=" + cluster})
}

// limit keeps a command that repairs a host's cluster away from the inventory's other clusters.
func (r Renderer) limit(c command, host string) command {
	hosts := strings.Join(r.Inventory.ClusterLimit(host), ",")
	if hosts == "" {
		return c
	}
	isShared := slices.ContainsFunc(r.Inventory.Peers(r.Inventory.Cluster(host)), sharesMachine)
	// With tags, an upgrade is advised to repair one cluster.
	traits := r.Describe(c[0])
	if traits.IsPerCluster || traits.IsPerMachine && slices.Contains(c, "-t") && !isShared {
		return c.limitTo(hosts)
	}
	return c
}

func sharesMachine(p runner.Peer) bool {
	return p.Guest() || slices.ContainsFunc(p.Claims, func(c runner.Claims) bool { return c.Guest != "" })
}
