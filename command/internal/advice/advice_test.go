package advice

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
)

// orders is an inventory with a cluster of that name.
type orders struct {
	limit []string
	peers []runner.Peer
}

func (orders) Cluster(host string) string     { return map[string]string{"db1": "orders"}[host] }
func (o orders) ClusterLimit(string) []string { return o.limit }
func (o orders) Peers(string) []runner.Peer   { return o.peers }

func newRenderer(limit ...string) Renderer {
	return Renderer{Inventory: orders{limit: limit}, Describe: DescribeBuiltIns(roles.Registry())}
}

func newFault(f runner.Finding) runner.Event {
	return runner.Event{Event: runner.EventStatus, State: runner.Failed, Host: "db1", Why: f.String(), Finding: f}
}

// readAdvice is advice.Format, but also knows a consent and quoted arguments.
func readAdvice(format string) (text advice.Text) {
	if before, cluster, found := strings.Cut(format, "with -e consent="); found {
		return advice.Say(before).Add(advice.Consent(strings.TrimSuffix(cluster, "."))).Say(".")
	}
	for _, p := range advice.Format(format+"%s", "") {
		if args, isOwn := strings.CutPrefix(p.Shell, "pgrun "); isOwn && strings.Contains(args, "'") {
			p = advice.Part{Args: strings.Fields(strings.ReplaceAll(args, "'", ""))}
		}
		text = append(text, p)
	}
	return text
}

func wantEverywhere(t *testing.T, r Renderer, format, want string) {
	t.Helper()
	text := readAdvice(format)
	failure := &runner.Failure{Problem: advice.Problem{What: text, Why: text, Steps: []advice.Text{text}}}
	f := r.render(runner.Event{Host: "db1", Failure: failure}).Failure
	all := []string{f.Advice().String(), strings.TrimPrefix(r.render(newFault(runner.Finding{}.Cure("x", text))).
		Why, "x: ")}
	if !strings.HasPrefix(want, "this run has failed") { // only a first step is deferred
		all = append(all, f.What.String(), f.Why.String(), r.render(runner.Event{Host: "db1"}.Saying(text)).Why)
	}
	for i, got := range all {
		if got != want {
			t.Errorf("form %d: got %q, want %q", i, got, want)
		}
	}
}

func TestAdviceCanBePasted(t *testing.T) {
	r := newRenderer("db1", "db2")
	r.Flags = []string{"-i", "my hosts"}
	for command, added := range map[string]string{
		"site.yml":                           " -i 'my hosts'",
		"own.yml":                            " -i 'my hosts'",
		"logs -l db1":                        " -i 'my hosts'",
		"reinit.yml -e host=db2":             " -i 'my hosts' -l db1,db2",
		"restore.yml -e set=F":               " -e consent=orders -i 'my hosts' -l db1,db2",
		"restore.yml --check":                " -i 'my hosts' -l db1,db2",
		"major-upgrade.yml -e rehearse=true": " -i 'my hosts' -l db1,db2",
		"destroy.yml -e consent=orders":      " -i 'my hosts' -l db1,db2",
		"site.yml -i other":                  "",
		"role etcd":                          "",
		"-e":                                 "",
	} {
		wantEverywhere(t, r, "run `pgrun "+command+"`.", "run `pgrun "+command+added+"`.")
	}
}

func TestFlagsFollowFromThePlaybooks(t *testing.T) {
	r := newRenderer("db1")
	var consenting, unlimited []string
	for _, name := range playbooks.BuiltIns() {
		args := r.completeCommand(command{name}, runner.Event{Host: "db1"})[0].Args
		if slices.Contains(args, "consent=orders") {
			consenting = append(consenting, name)
		}
		if !slices.Contains(args, "-l") {
			unlimited = append(unlimited, name)
		}
	}
	if got := strings.Join(consenting, " "); got != "backup-expire.yml destroy.yml drill.yml failover.yml "+
		"import-switchover.yml import-undo.yml major-upgrade-undo.yml major-upgrade.yml rebuild-etcd.yml "+
		"recover-quorum.yml restore.yml" {
		t.Errorf("with consent: %s", got)
	}
	if got := strings.Join(unlimited, " "); got != "bundle.yml region-failover.yml region-rejoin.yml "+
		"region-switchover.yml remove-node.yml rolling-upgrade.yml rotate-ca.yml site.yml" {
		t.Errorf("for all clusters: %s", got)
	}
}

func TestAdviceForPeopleHasNoConsent(t *testing.T) {
	r := newRenderer()
	r.IsAttended = true
	for text, want := range map[string]string{
		"`pgrun restore.yml -e latest=true`":                   "`pgrun restore.yml -e latest=true`",
		"`pgrun restore.yml -e consent=orders -e latest=true`": "`pgrun restore.yml -e latest=true`",
		"`pgrun destroy.yml -e consent=eu-1.a -i other`":       "`pgrun destroy.yml -i other`",
		"`pgrun stop.yml -e '{\"consent\":\"a,b\"}' -e a=b`":   "`pgrun stop.yml -e a=b`",
		"`pgrun drill --yes orders`":                           "`pgrun drill`",
		"`pgrun region-failover.yml -e to=a -e consent=a`":     "`pgrun region-failover.yml -e to=a`",

		"run `pgrun region-rejoin.yml -e consent=a`, which": "run `pgrun region-rejoin.yml` (type a at the prompt), which",
		"run this again with -e consent=a.":                 "run this again on a terminal, and type a at the prompt.",
	} {
		wantEverywhere(t, r, text, want)
	}
}

func TestPartialUpgradeStaysInItsCluster(t *testing.T) {
	const upgrade = "`pgrun rolling-upgrade.yml -t pgbackrest"
	r := newRenderer("db1", "db2")
	wantEverywhere(t, r, upgrade+"`", upgrade+" -l db1,db2`")
	wantEverywhere(t, r, upgrade+" -l 'all,!db2'`", upgrade+" -l 'db1,db2,!db2'`")
	r.Inventory = orders{[]string{"db1"}, []runner.Peer{{Claims: []runner.Claims{{Guest: "other"}}}}}
	wantEverywhere(t, r, upgrade+"`", upgrade+"`")
}

func TestUsersDataIsNoCommand(t *testing.T) {
	const data = "run `pgrun destroy.yml`"
	f := runner.Finding{Code: fault.HostDown}
	for i, e := range []runner.Event{
		newFault(f.Cure(data, advice.Say(data)).Explain("%s", data)), newFault(f.With(data)),
		newFault(f.From(errors.New(data))), newFault(f.From(runner.Refusing("%s", data).Next("%s", data))),
		newFault(f.Cure(data, advice.RunOn("stranger", "ls"))),
		{Event: runner.EventWarning, Host: "db1", Why: data},
	} {
		got := newRenderer().render(e)
		isForScripts := func(p advice.Part) bool { return len(p.Args) > 0 || p.Host != "" }
		if got.Why != e.Why || slices.ContainsFunc(got.Finding.Text(), isForScripts) {
			t.Errorf("%d: %q, %#v", i, got.Why, got.Finding.Problem)
		}
	}
}

func TestNoAdviceRepeatsTheFailedCommand(t *testing.T) {
	const first = "this run has failed, so first repair the cause, which `pgrun logs` may show; then "
	r := newRenderer()
	for _, c := range []struct{ ran, text, before string }{
		{"site.yml", "run `pgrun site.yml`, which starts it", first},
		{"reinit.yml -e consent=orders -e host=db2", "run `pgrun reinit.yml -e host=db2`", first},
		{"reinit.yml -e host=db1", "run `pgrun reinit.yml -e host=db2`", ""},
		{"site.yml", "free space, then run `pgrun site.yml`", ""},
		{"site.yml --check", "run `pgrun site.yml`", ""},
		{"site.yml -l db1", "run `pgrun site.yml`", ""},
		{"site.yml", "run `pgrun status`", ""},
		{"start.yml", "run `pgrun start.yml`", ""},
	} {
		r.Ran = strings.Fields(c.ran)
		wantEverywhere(t, r, c.text, c.before+c.text)
	}
}

func TestStatusNeverAdvisesItself(t *testing.T) {
	r := newRenderer()
	r.Ran = []string{"status"}
	wantEverywhere(t, r, "`pgrun status` names the slot", "this report names the slot")
	wantEverywhere(t, r, "wait, and run `pgrun status` again", "wait, and check this report again")
	wantEverywhere(t, r, "Run `pgrun status`.", "check this report.")
	wantEverywhere(t, r, "see `pgrun status --drift`", "see `pgrun status --drift`")
}

func TestLocalAdviceNeedsNoSSH(t *testing.T) {
	r := newRenderer()
	r.LocalFlags = []string{"--local", "--as", "db1"}
	for _, c := range []struct{ about, advice, added string }{
		{"db1", "pgrun site.yml -i shop.yml", " --local --as db1"},
		{"db1", "pgrun logs -l db1", " --local --as db1"},
		{"db2", "pgrun status", " --local --as db1"},
		{"db2", "pgrun site.yml", ""},
		{"db1", "pgrun logs -l db2", ""},
		{"db1", "pgrun restart.yml", ""},
		{"db1", "pgrun status --local", ""},
	} {
		got := r.render(newFault(runner.Finding{Hosts: []string{c.about}}.Cure("x",
			advice.Run(strings.Fields(c.advice)[1:]...))))
		if want := "x: run `" + c.advice + c.added + "`"; got.Why != want {
			t.Errorf("about %s: %s, want %s", c.about, got.Why, want)
		}
	}
}

func TestAdviceNamesTheProgram(t *testing.T) {
	r := newRenderer()
	r.Program = "mine"
	wantEverywhere(t, r, "see `pgrun logs -l db1`", "see `mine logs -l db1`")
}
