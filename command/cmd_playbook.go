package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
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

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
	"github.com/pgrun/pgrun/runner/report"
	"github.com/pgrun/pgrun/runner/ssh"
)

// run is `pgrun PLAYBOOK`.
func (p *program) run(c *cli.Context) error {
	if c.NArg() == 0 && c.NumFlags() == 0 {
		return cli.ShowAppHelp(c)
	}
	name, err := playbookName(c)
	if err != nil {
		return err
	}
	if err := cmp.Or(useSettings(c), checkFlags(c)); err != nil {
		return err
	}
	return p.play(c, name)
}

// play runs a playbook, with more variables than those of -e.
func (p *program) play(c *cli.Context, name string, more ...string) error {
	options, err := p.options(c, name, more...)
	if err != nil {
		return err
	}
	return p.prepared(c, options)
}

// prepared carries out a run if it has no problems, and the operator agrees.
func (p *program) prepared(c *cli.Context, options control.Options) error {
	shown := &stage{stderr: p.stderr}
	transport, err := p.remote(c, shown.event)
	if err != nil {
		return err
	}
	defer transport.Dialer.Close()
	options.Transport = transport
	plan, err := control.Prepare(c.Context, options)
	p.warn(options.Problems)
	if err != nil {
		return err
	}
	if options.ListOnly {
		return p.list(c, plan, options.Playbook)
	}
	if options.NoRestart && plan.Interrupts() {
		return usagef("--no-restart postpones what changes of the inventory make due, and the work of %s interrupts services by itself: leave the flag out", options.Playbook.Path)
	}
	if err := p.agree(c, plan, options.Playbook.Path); err != nil {
		return err
	}
	if shown.reporter, err = p.reporter(c, howToConnect(options)); err != nil {
		return err
	}
	noteBuiltIn(c, options.Playbook, shown.reporter)
	return p.carryOut(c.Context, options, plan, shown.reporter, mostOutage(c))
}

// mostOutage is what --max-outage allows; nil is any.
func mostOutage(c *cli.Context) *time.Duration {
	if !c.IsSet("max-outage") {
		return nil
	}
	most := c.Duration("max-outage")
	return &most
}

// noteBuiltIn says that a playbook is a built-in one, to programs and with
// --verbose.
func noteBuiltIn(c *cli.Context, book *playbooks.Playbook, shown report.Reporter) {
	if book.BuiltIn && (c.Bool("verbose") || c.String("output") == "json") {
		shown.Event(runner.Event{Event: runner.EventNote, Why: "there is no file " + book.Path + " here: this is the built-in playbook"})
	}
}

// stage passes events to the reporter. Events from before there is one are
// written as warnings.
type stage struct {
	stderr   io.Writer
	reporter report.Reporter
}

func (s *stage) event(e runner.Event) {
	if s.reporter == nil {
		fmt.Fprintf(s.stderr, "warning: %s\n", e.Why)
		return
	}
	s.reporter.Event(e)
}

func (p *program) warn(problems *config.Problems) {
	const most = 40 // about two screens
	warnings := problems.Warnings()
	for _, warning := range warnings[:min(len(warnings), most)] {
		fmt.Fprintf(p.stderr, "warning: %s\n", warning)
	}
	if more := len(warnings) - most; more > 0 {
		fmt.Fprintf(p.stderr, "warning: and %d more warnings\n", more)
	}
}

// checkFlags checks what the types of the flags do not.
func checkFlags(c *cli.Context) error {
	if err := checkOutput(c); err != nil {
		return err
	}
	switch {
	case c.Int("forks") < 1:
		return usagef("--forks %d: at least 1", c.Int("forks"))
	case c.IsSet("as") && !c.Bool("local"):
		return usagef("--as names this machine for --local, and there is no --local")
	case c.Bool("local") && !listOnly(c):
		return canBeHost(runtime.GOOS)
	}
	return nil
}

// canBeHost refuses --local on a system that is a controller only.
func canBeHost(goos string) error {
	if goos == "linux" {
		return nil
	}
	return usagef("--local makes this machine a host of the cluster, and hosts run Linux, not %s: "+
		"leave --local out to reach them over SSH", goos)
}

// listOnly reports whether the flags ask for no run.
func listOnly(c *cli.Context) bool {
	return c.Bool("list-hosts") || c.Bool("list-tasks") || c.Bool("syntax-check")
}

// options reads the inventory and the playbook, with more variables than those of -e. What is
// wrong with them is in the problems.
func (p *program) options(c *cli.Context, name string, more ...string) (control.Options, error) {
	problems := &config.Problems{}
	paths, err := sources(c)
	if err != nil {
		if _, missing := os.Stat(name); missing != nil && name != "" {
			playbooks.Load(name, &config.Files{}, problems) // a name with a typo comes first
		}
		return control.Options{}, cmp.Or(problems.Err(), err)
	}
	inv := loadInventory(c, inventory.Options{
		Playbook: filepath.Dir(name), Paths: paths, Extra: append(c.StringSlice("extra-vars"), more...),
		Local: c.Bool("local"), Vault: vaultOf(c),
	}, problems)
	o := control.Options{
		Self: p.self, Registry: p.registry, Problems: problems, Inventory: inv,
		Playbook: p.playbookOf(c, name, inv, problems),
		Limit:    c.String("limit"), Tags: splitTags(c, "tags"), SkipTags: splitTags(c, "skip-tags"),
		Check: c.Bool("check"), Local: c.Bool("local"), As: c.String("as"),
		Patience: control.PatiencePushed, NoRestart: c.Bool("no-restart"),
		ListOnly: listOnly(c),
		Become:   c.Bool("become"), BecomeUser: c.String("become-user"), Diff: c.Bool("diff"),
	}
	if c.Bool("verbose") {
		o.Verbosity = 1
	}
	inv.WarnUnread(problems)
	checkTrust(c, name, inv.Files, problems)
	if o.Local {
		o.Patience = control.PatienceLocal
	}
	return o, nil
}

// carryOut runs the plan, shows it, and returns its exit code as an error.
func (p *program) carryOut(ctx context.Context, o control.Options, plan *control.Plan, shown report.Reporter, most *time.Duration) error {
	stop := make(chan struct{})
	ctx, release := listen(ctx, stop, shown.Event)
	defer release()
	if !o.Local {
		before := runtime.GOMAXPROCS(0)
		runtime.GOMAXPROCS(processors(len(plan.Hosts), before))
		defer runtime.GOMAXPROCS(before)
	}
	summary := control.Summary{Kinds: map[string]bool{}}
	if most == nil || p.bearable(ctx, plan, &summary, *most, control.Operator{Report: shown.Event, Stop: stop}) {
		summary = control.Run(ctx, plan, control.Operator{Report: shown.Event, Stop: stop})
	}
	shown.Event(summary.Recap())
	if err := shown.Close(); err != nil {
		fmt.Fprintf(p.stderr, "pgrun: %v\n", err)
		summary.Kinds[runner.KindInternal] = true
	}
	if code := report.ExitCode(summary.Kinds, summary.Check && summary.Changed()); code != report.ExitOK {
		return exitCode(code)
	}
	return nil
}

// processors returns how many cores a run uses. With few hosts, more cores
// would not be busy: packets only wake them, which costs more than the work
// itself.
func processors(hosts, available int) int {
	const each = 16 // hosts for each further core
	return min(available, 1+hosts/each)
}

// playbookOf returns the playbook of this name, or for exec the one that its flags describe.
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
	o := playbooks.Options{Own: p.registry.Names(), RolesPath: rolesPath(c), Vars: forAllHosts(inv)}
	return playbooks.LoadWith(name, o, inv.Files, problems)
}

// forAllHosts returns the variables that a playbook may use before it has chosen hosts.
func forAllHosts(inv *inventory.Inventory) []*yaml.Node {
	if len(inv.Hosts) == 0 {
		return nil
	}
	vars := inv.TaskVars(inv.Hosts[0])
	common := func(name string) bool {
		return slices.Contains([]string{"groups", "inventory_dir", "playbook_dir"}, name)
	}
	return []*yaml.Node{vars.Extra, value.Only(vars.Magic, common)}
}

// remote returns the way to the hosts that the connection flags ask for. tell
// gets a warning for each setting that is ignored.
func (p *program) remote(c *cli.Context, tell func(runner.Event)) (control.Remote, error) {
	key := c.String("private-key")
	if key != "" { // reported once here, not once for each host
		f, err := os.Open(key)
		if err != nil {
			return control.Remote{}, usagef("--private-key: %v", err)
		}
		_ = f.Close() // it was only read
	}
	password, err := p.sudoPassword(c)
	if err != nil {
		return control.Remote{}, err
	}
	return control.Remote{Self: p.self, Dialer: ssh.NewDialer(ssh.Options{
		User: c.String("user"), PrivateKey: key, Forks: c.Int("forks"),
		AcceptNewHostKeys: c.Bool("accept-new-host-keys"), BecomePassword: password,
		Log: func(format string, args ...any) {
			tell(runner.Event{Event: runner.EventWarning, Why: fmt.Sprintf(format, args...)})
		},
	})}, nil
}

// listen receives ^C, SIGTERM and the closing of the terminal. The first signal
// closes stop, which lets the steps in flight finish. The second ends the
// context, which cuts the connections; the workers still finish their steps.
// The third has the system's own effect: the process dies. tell runs in a
// goroutine of its own, since the reporter may be stuck.
func listen(
	ctx context.Context, stop chan<- struct{}, tell func(runner.Event),
) (listening context.Context, release func()) {
	ctx, cancel := context.WithCancel(ctx)
	// A closed pipe must not end a run half-way: the reporters handle it.
	signal.Ignore(syscall.SIGPIPE)
	signals := make(chan os.Signal, 2)
	heard := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // as below nohup
		heard = append(heard, syscall.SIGHUP)
	}
	signal.Notify(signals, heard...)
	done := make(chan struct{})
	note := func(why string) { go tell(runner.Event{Event: runner.EventNote, Why: why}) }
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
