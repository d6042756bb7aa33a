//go:build integration

package brokenlab

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// Row is one way to break a cluster.
type Row struct {
	name   string
	source string // the public thread in which a user met the fault, if there is one
	// facts are regular expressions that the first fault must all match, in any case. REPLICA and LEADER stand for the
	// names of these hosts.
	facts []string
	// code is the code that the first fault must have. Without it, any will do.
	code string
	// second is another fault that status must show, before or after this one. Its advice is followed too. Only its
	// facts, code, act and actAdvice count.
	second *Row
	// onlyWarns is set if the application is to blame: site.yml must exit with 0, and name the fault in a warning.
	onlyWarns bool
	// unchecked begins the name of what site.yml must say that it could not check.
	unchecked string
	// failsRun is set if the fault breaks a promise of the inventory: site.yml must then repair it or fail.
	failsRun bool
	impact   impact
	// mayPass is set if no host can know that the fault lasts, since a silent peer may be booting. site.yml may then
	// wait until its own timeout.
	mayPass bool
	// isStatusOnly is set if site.yml has no predictable end, since the fault slows SSH or silences a proxy.
	isStatusOnly bool
	// never is a regular expression that no fault may match, not even a folded one.
	never string
	// inject returns once the services themselves show the fault.
	inject func(*scene)
	// act is the step that is left to a person. It is taken only if the advice matches actAdvice.
	act       func(*scene)
	actAdvice string
	// byHand is set if the cause itself tells a person what to do. Unless the advice has a command other than site.yml,
	// undo is then the manual step.
	byHand bool
	// undo removes the fault, at any stage. It runs after a failure, and in place of the advice if only status is
	// checked. The default is act.
	undo func(*scene)
}

// Shares returns the table in parts, each for one lab.
func Shares() [8][]Row {
	return [8][]Row{
		slices.Concat(diskRows, etcdRows),
		slices.Concat(backupRows, clientRows, balancerRows),
		slices.Concat(replicationRows, serverRows),
		slices.Concat(hostRows, sessionRows),
		slices.Concat(waitRows, cureRows),
		slices.Concat(outlookRows, networkRows, errorRows),
		startRows,
		slices.Concat(impactRows, crashRows),
	}
}

// CheckGateRows runs two quick rows that work on the production example.
func CheckGateRows(t *testing.T, c *harness.Cluster) {
	Check(t, c, []Row{pgBackRestStopped, etcdMasked})
}

// Check runs each row as a subtest. It stops if the cluster cannot be made healthy after a failed row.
func Check(t *testing.T, c *harness.Cluster, rows []Row) {
	t.Helper()
	for _, row := range rows {
		var s *scene
		passed := t.Run(row.name, func(t *testing.T) {
			s = newScene(t, c)
			row.check(s)
		})
		if passed {
			continue
		}
		if s == nil {
			t.Fatalf("the cluster was unusable before %s", row.name)
		}
		if !s.isHealed {
			s.t = t
			row.rollBack(s)
		}
	}
}

func (r Row) check(s *scene) {
	s.t.Logf("leader %s, replica %s %s", s.leader.Name, s.replica.Name, r.source)
	s.mayWaitOut = r.mayPass
	r.inject(s)
	s.t.Logf("error of a write to the broken cluster: %v", s.writeRow(s.t.Context()))
	faults := r.checkStatus(s)
	if r.isStatusOnly || os.Getenv("PGRUN_STATUS_ONLY") != "" {
		r.rollBack(s)
	} else {
		r.checkCure(s, faults)
	}
	s.checkAcknowledgedRows()
}

// checkCure checks that site.yml or the advice makes the cluster healthy.
func (r Row) checkCure(s *scene, faults []harness.Event) {
	repaired := r.checkSite(s)
	for i, want := range r.listExpected() {
		fault := faults[i]
		if !repaired {
			want.followAdvice(s, fault, ParseAdvice(fault.Why, fault.Host))
		} else if !slices.ContainsFunc(parseCommands(fault.Why, fault.Host), Step.isSite) {
			s.t.Error("site.yml repaired the fault, but status did not advise it")
		}
	}
	if r.impact.restore != nil { // a gap in the archive shows only once a later segment has arrived
		s.AwaitArchived(s.t, s.switchWAL())
	}
	s.awaitHealthy()
	s.isHealed = true
}

func (r Row) rollBack(s *scene) {
	s.t.Logf("undoing %s", r.name)
	if r.undo != nil {
		r.undo(s)
	} else {
		r.act(s)
	}
	if slices.Equal(r.impact.restore, impaired) { // the archiver sleeps for a minute after a failure
		harness.SQL(s.t, s.leader, "SELECT pg_reload_conf()")
	}
	s.awaitHealthy()
	s.isHealed = true
}

// listExpected returns a row for each fault that status must show, in the order of their cures.
func (r Row) listExpected() []Row {
	if r.second == nil {
		return []Row{r}
	}
	return []Row{r, *r.second}
}

// isCause reports whether an event has all facts of the row. Advised commands do not count.
func (r Row) isCause(s *scene, e harness.Event) bool {
	text := advicePattern.ReplaceAllString(formatEvent(e), "")
	names := strings.NewReplacer("REPLICA", s.replica.Name, "LEADER", s.leader.Name)
	return !slices.ContainsFunc(r.facts, func(fact string) bool { return !isMatch(names.Replace(fact), text) })
}

func isMatch(pattern, text string) bool {
	return regexp.MustCompile("(?is)" + pattern).MatchString(text)
}

func (r Row) followAdvice(s *scene, fault harness.Event, steps []Step) {
	if r.act != nil && isMatch(r.actAdvice, fault.Why) {
		s.t.Log("advice: the manual step")
		r.act(s)
	} else if r.byHand && !slices.ContainsFunc(steps, func(step Step) bool { return !step.isSite() }) {
		s.t.Log("advice: the manual step that the cause suggests")
		r.undo(s)
	} else if len(steps) == 0 {
		s.t.Fatal("the first fault has no advice that can be followed")
	}
	for _, step := range steps {
		harness.Must(s.t, step.Run(s.t, s.Cluster))
	}
}

// Run passes the command to a shell, as if it were pasted.
func (s Step) Run(t *testing.T, c *harness.Cluster) error {
	t.Helper()
	t.Logf("advice: %s, on %s", s.Command, cmp.Or(s.Host, "the controller"))
	if s.Host != "" {
		h := c.Host(s.Host)
		if h == nil {
			t.Fatalf("the advice names %q, which is not a host", s.Host)
		}
		_, err := h.Exec(t.Context(), "timeout", "300", "runuser", "--login", "admin", "--command", s.Command)
		return err
	}
	args, ok := strings.CutPrefix(s.Command, "pgrun ")
	if !ok {
		t.Fatalf("the advice names no host for %q", s.Command)
	}
	if !slices.Contains(strings.Fields(args), "-i") {
		args += ` -i "$1"`
	}
	shell := exec.CommandContext(t.Context(), "timeout", "300", "sh", "-c", `"$0" `+args, harness.Binary(t), c.Inventory())
	shell.Dir = t.TempDir()
	if out, err := shell.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", s.Command, err, out)
	}
	return nil
}
