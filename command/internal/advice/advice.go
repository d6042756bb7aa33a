// Package advice renders advice for the operator, so that its commands can be pasted. Hosts make the advice, and do not
// know with which flags the operator reaches them.
package advice

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/playbookinfo"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/runner"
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
	// Program names a program that has roles of its own. pgrun would undo their work.
	Program string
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
	if len(e.Finding.What) > 0 {
		e = e.With(r.renderProblem(e.Finding.Problem, e, e.State == runner.Failed))
	}
	if e.Failure != nil {
		f := *e.Failure
		f.Problem, e.Failure = r.renderProblem(f.Problem, e, true), &f
	}
	return e
}

func (r Renderer) renderProblem(p advice.Problem, e runner.Event, hasFailed bool) advice.Problem {
	if hasFailed && len(p.Steps) > 0 { // the others come after another step
		p.Steps = slices.Concat([]advice.Text{r.deferRepeat(p.Steps[0], e)}, p.Steps[1:])
	}
	return p.MapTexts(func(text advice.Text) advice.Text { return r.complete(text, e) })
}

// deferRepeat puts another step first if advice begins by running the very playbook that has just failed.
func (r Renderer) deferRepeat(a advice.Text, e runner.Event) advice.Text {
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

func (r Renderer) complete(a advice.Text, e runner.Event) (done advice.Text) {
	for _, p := range a {
		switch c := command(p.Args); {
		case p.Host != "" && r.Inventory.Cluster(p.Host) == "": // a script could not run it there
			done = done.CommandOn("", p.Shell).Say(" on " + p.Host)
		case p.Consent != "" && r.IsAttended:
			done = done.Say("on a terminal, and type " + p.Consent + " at the prompt")
		case len(c) == 0:
			done = done.Add(advice.Text{p})
		case c[0] == statusCommand && c.isSame(r.Ran):
			done = referToReport(done)
		default:
			done = done.Add(r.completeCommand(c, e))
		}
	}
	return done
}

// referToReport stands in for `pgrun status` in its own output. Gates and runbooks share their words with it.
func referToReport(a advice.Text) advice.Text {
	if last := len(a) - 1; last >= 0 {
		if before, isRun := a[last].CutRun(); isRun {
			a = a[:last].Say(before + "check ")
		}
	}
	return a.Say("this report")
}

func (r Renderer) completeCommand(c command, e runner.Event) advice.Text {
	var prompt advice.Text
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
	return advice.Text{{Program: r.Program, Args: c}}.Add(prompt)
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
func (r Renderer) removeConsent(c command) (asking command, prompt advice.Text) {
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
	return p.Guest() || p.HasGuests()
}
