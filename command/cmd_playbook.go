package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
	"github.com/pgrun/pgrun/runner/ssh"
)

// runPlaybookCommand implements `pgrun PLAYBOOK`.
func (p *program) runPlaybookCommand(c *cli.Context) error {
	if c.NArg() == 0 && c.NumFlags() == 0 {
		return p.showHelp(c)
	}
	name, err := p.playbookName(c)
	if err != nil {
		return err
	}
	if err := cmp.Or(useSettings(c), checkFlags(c)); err != nil {
		return err
	}
	return p.runPlaybook(c, name)
}

// runPlaybook runs a playbook. The "more" arguments are extra variables, added to those from -e.
func (p *program) runPlaybook(c *cli.Context, name string, more ...string) error {
	options, err := p.loadRunOptions(c, name, more...)
	if err != nil {
		return err
	}
	return p.prepareAndRun(c, options)
}

// prepareAndRun validates a run, asks for consent if needed, and executes it.
func (p *program) prepareAndRun(c *cli.Context, options control.Options) error {
	shown := &eventRelay{stderr: p.stderr}
	transport, err := p.newTransport(c, 0, shown.forward)
	if err != nil {
		return err
	}
	defer transport.Dialer.Close()
	options.Transport = transport
	if options.ReadAnswer != nil && !isTerminal(p.stdout) {
		options.ReadAnswer = readWithHiddenPrompt
	}
	plan, err := control.Prepare(c.Context, options)
	if c.Bool("syntax-check") && options.Playbook.Library != nil &&
		len(taskload.LibraryOf(options.Playbook.Library).Unsupported) > 0 {
		printFirstWarnings(p.stderr, options.Problems, math.MaxInt)
	} else {
		printWarnings(p.stderr, options.Problems)
	}
	if err != nil {
		return err
	}
	if options.ListOnly {
		return p.printListing(c, plan, options.Playbook)
	}
	if options.NoRestart && plan.Interrupts() {
		return usagef("--no-restart only postpones restarts caused by inventory changes, but %s itself interrupts "+
			"services: leave the flag out", options.Playbook.Path)
	}
	if err := p.askConsent(c, plan, options.Playbook); err != nil {
		return err
	}
	if shown.reporter, err = p.newReporter(c, howToConnect(options)); err != nil {
		return err
	}
	shown.reporter = p.completeAdvice(c, plan, shown.reporter)
	noteBuiltIn(c, options.Playbook, shown.reporter)
	return p.executePlan(c.Context, plan, shown.reporter)
}

// noteBuiltIn tells the user that a built-in playbook is being used. It does so only with --verbose or JSON output.
func noteBuiltIn(c *cli.Context, book *playbooks.Playbook, shown report.Reporter) {
	if book.BuiltIn && (c.Bool("verbose") || c.String("output") == "json") {
		shown.Event(runner.Event{Event: runner.EventNote, Why: "there is no file " + book.Path +
			" here: this is the built-in playbook"})
	}
}

// eventRelay forwards events to the reporter. Until a reporter is set, it prints them as warnings.
type eventRelay struct {
	stderr   io.Writer
	reporter report.Reporter
}

func (s *eventRelay) forward(e runner.Event) {
	if s.reporter == nil {
		fmt.Fprintf(s.stderr, "warning: %s\n", e.Why)
		return
	}
	s.reporter.Event(e)
}

func printWarnings(stderr io.Writer, problems *config.Problems) {
	const limit = 40 // about two screens
	printFirstWarnings(stderr, problems, limit)
}

func printFirstWarnings(stderr io.Writer, problems *config.Problems, limit int) {
	warnings := problems.Warnings()
	for _, warning := range warnings[:min(len(warnings), limit)] {
		fmt.Fprintf(stderr, "warning: %s\n", warning)
	}
	if more := len(warnings) - limit; more > 0 {
		fmt.Fprintf(stderr, "warning: and %d more warnings\n", more)
	}
}

// checkFlags checks the ranges and combinations of flag values.
func checkFlags(c *cli.Context) error {
	if err := checkOutput(c); err != nil {
		return err
	}
	switch {
	case c.Duration("max-outage") < 0:
		return usagef("--max-outage %s: must not be negative", c.Duration("max-outage"))
	case c.Int("forks") < 1:
		return usagef("--forks %d: must be at least 1", c.Int("forks"))
	case !slices.Contains([]string{"", "ssh", "local"}, c.String("connection")):
		return usagef("--connection %s: must be ssh or local", c.String("connection"))
	}
	return checkLocalFlags(c)
}

func checkLocalFlags(c *cli.Context) error {
	switch {
	case c.IsSet("as") && !c.Bool("local"):
		return usagef("--as names this machine in the inventory, and requires --local")
	case c.Bool("local") && !isListOnly(c):
		return checkLocalOS(runtime.GOOS)
	}
	return nil
}

// checkLocalOS rejects --local on any operating system but Linux. On other systems, pgrun can only act as the
// controller.
func checkLocalOS(goos string) error {
	if goos == "linux" {
		return nil
	}
	return usagef("--local makes this machine a host of the cluster, but hosts must run Linux, not %s: "+
		"leave --local out to reach the hosts over SSH", goos)
}

// isListOnly reports whether the flags request only a listing or a syntax check.
func isListOnly(c *cli.Context) bool {
	return c.Bool("list-hosts") || c.Bool("list-tasks") || c.Bool("syntax-check")
}

// loadRunOptions reads the inventory and the playbook. The "more" arguments are extra variables, added to those from
// -e. Errors in the files are collected in the Problems field of the result.
func (p *program) loadRunOptions(c *cli.Context, name string, more ...string) (control.Options, error) {
	paths, err := inventorySources(c)
	if err != nil {
		return control.Options{}, err
	}
	inv, problems := p.loadInventory(c, inventory.Options{
		Playbook: filepath.Dir(name), Paths: paths, Extra: append(c.StringSlice("extra-vars"), more...),
		Local: c.Bool("local"), Vault: vaultOf(c), ConnectsLocally: c.String("connection") == "local",
	})
	o := control.Options{
		Self: p.self, Registry: p.registry, Problems: problems, Inventory: inv,
		Playbook: p.playbookOf(c, name, inv, problems),
		Limit:    c.String("limit"), Tags: splitTags(c, "tags"), SkipTags: splitTags(c, "skip-tags"),
		Check: c.Bool("check"), Local: c.Bool("local"), As: c.String("as"),
		Patience: control.PatiencePushed, NoRestart: c.Bool("no-restart"),
		ListOnly: isListOnly(c),
		Become:   c.Bool("become"), BecomeUser: c.String("become-user"), Diff: c.Bool("diff"),
	}
	if c.Bool("verbose") {
		o.Verbosity = 1
	}
	if c.IsSet("max-outage") {
		o.MaxOutage = runner.LimitOutage(c.Duration("max-outage"))
	}
	applyTaskSettings(c, &o)
	inv.WarnUnread(problems)
	checkTrust(c, name, inv.Files, problems)
	if o.Local {
		o.Patience = control.PatienceLocal
	}
	return o, nil
}

// executePlan runs the plan, reports its events, and returns its exit code as an error.
func (p *program) executePlan(ctx context.Context, plan *control.Plan, shown report.Reporter) error {
	stop := make(chan struct{})
	ctx, release := handleSignals(ctx, stop, shown.Event)
	defer release()
	if code := showRun(ctx, plan, recapWatcher{shown, &p.recap}, stop, p.stderr); code != report.ExitOK {
		return exitCode(code)
	}
	return nil
}

// showRun runs the plan, reports its events, and returns its exit code.
func showRun(ctx context.Context, plan *control.Plan, shown report.Reporter, stop <-chan struct{},
	stderr io.Writer) int {
	summary := control.Run(ctx, plan, control.Operator{Report: shown.Event, Stop: stop})
	recap, wouldChange := summary.Recap(), summary.Check && summary.Changed()
	recap.ExitCode = new(report.ExitCode(summary.Kinds, wouldChange))
	shown.Event(recap)
	if err := shown.Close(); err != nil {
		fmt.Fprintf(stderr, "pgrun: %v\n", err)
		summary.Kinds[advice.KindInternal] = true
	}
	return report.ExitCode(summary.Kinds, wouldChange)
}

// playbookOf loads the named playbook. For exec it builds one from the flags.
func (p *program) playbookOf(
	c *cli.Context, name string, inv *inventory.Inventory, problems *config.Problems,
) *playbooks.Playbook {
	if c.Command.Name == execName {
		module := c.String("module-name")
		if !c.IsSet("module-name") && !c.IsSet("args") { // --list-hosts needs no command
			module = "ping"
		}
		return playbooks.AdHoc(c.Args().First(), module, c.String("args"), inv.Files, problems)
	}
	inv.Sections = p.registry.Names()
	o := playbooks.Options{Own: p.registry.Names(), RolesPath: rolesPath(c), Vars: globalVars(inv)}
	o.CollectionsPath, o.ForceHandlers, o.StartAt = collectionsPath(c), c.Bool("force-handlers"), c.String("start-at-task")
	return playbooks.LoadWith(name, o, inv.Files, problems)
}

// globalVars returns the variables that a playbook may use before its hosts are selected.
func globalVars(inv *inventory.Inventory) []*yaml.Node {
	if len(inv.Hosts) == 0 {
		return nil
	}
	vars := inv.TaskVars(inv.Hosts[0])
	common := func(name string) bool {
		return slices.Contains([]string{"groups", "inventory_dir", "playbook_dir"}, name)
	}
	return []*yaml.Node{vars.Extra, value.Only(vars.Magic, common)}
}

// newTransport returns the SSH transport configured by the connection flags. It calls emit with a warning for each
// ignored setting.
func (p *program) newTransport(
	c *cli.Context, connectTimeout time.Duration, emit func(runner.Event),
) (control.Remote, error) {
	key := c.String("private-key")
	if key != "" { // reported once here, not once for each host
		f, err := os.Open(key)
		if err != nil {
			return control.Remote{}, usagef("--private-key: %v", err)
		}
		_ = f.Close() // nothing was written
	}
	if p.sudoPasswordOnce == nil { // a command may connect twice, but asks once
		p.sudoPasswordOnce = sync.OnceValues(func() (config.Secret, error) { return p.sudoPassword(c) })
	}
	password, err := p.sudoPasswordOnce()
	if err != nil {
		return control.Remote{}, err
	}
	return control.Remote{Self: p.self, Dialer: ssh.NewDialer(ssh.Options{
		User: c.String("user"), PrivateKey: key, Forks: c.Int("forks"), ConnectTimeout: connectTimeout,
		AcceptNewHostKeys: c.Bool("accept-new-host-keys"), BecomePassword: password,
		Log: func(format string, args ...any) {
			emit(runner.Event{Event: runner.EventWarning, Why: fmt.Sprintf(format, args...)})
		},
	})}, nil
}

// handleSignals stops a run on SIGINT, SIGTERM or SIGHUP. The first signal closes the stop channel, the second cancels
// the returned context, and the third kills the process.
func handleSignals(
	ctx context.Context, stop chan<- struct{}, emit func(runner.Event),
) (listening context.Context, release func()) {
	ctx, cancel := context.WithCancel(ctx)
	// A closed pipe must not abort a run halfway. The reporters handle the write error.
	signal.Ignore(syscall.SIGPIPE)
	signals := make(chan os.Signal, 2)
	handled := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // under nohup, SIGHUP must stay ignored
		handled = append(handled, syscall.SIGHUP)
	}
	signal.Notify(signals, handled...)
	done := make(chan struct{})
	// emit may block, so it gets its own goroutine.
	note := func(why string) { go emit(runner.Event{Event: runner.EventNote, Why: why}) }
	go func() {
		select {
		case <-done:
			return
		case <-signals:
		}
		close(stop)
		note("stopping: running steps finish, and no new one begins (^C again: stop at once)")
		select {
		case <-done:
			return
		case <-signals:
		}
		signal.Stop(signals)
		cancel()
		note("stopping at once: each host still finishes its running step by itself")
	}()
	return ctx, sync.OnceFunc(func() {
		signal.Stop(signals)
		close(done)
		cancel()
	})
}
