package command

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/ansiblecfg"
	"github.com/pgrun/pgrun/command/internal/consent"
	"github.com/pgrun/pgrun/command/internal/playbookhelp"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner/control"
)

// defaultInventory is read when -i is not given.
const defaultInventory = "inventory.yml"

// inventorySources returns the inventories given with -i, or else the defaults.
func inventorySources(c *cli.Context) ([]string, error) {
	if paths := c.StringSlice("inventory"); len(paths) > 0 {
		return paths, nil
	}
	paths, ignored := defaultSources(settingsOf(c).Config)
	if len(paths) == 0 {
		return nil, usagef("no inventory: name one with -i, or write one with pgrun init")
	}
	if ignored != "" {
		warnf(c, "%s is ignored, because there is an %s here: choose the inventory with -i", ignored, defaultInventory)
	}
	return paths, nil
}

// defaultSources returns the inventories to use without -i: inventory.yml if it exists, or else those from Ansible's
// settings. If inventory.yml overrides a setting, the second result names that setting.
func defaultSources(cfg ansiblecfg.Config) (paths []string, ignored string) {
	setting := cfg.Get("defaults", "inventory", "ANSIBLE_INVENTORY")
	paths = setting.Paths(",")
	// inventory.yml takes precedence, so that a setting cannot redirect a command to other hosts.
	own, err := os.Stat(defaultInventory)
	if errors.Is(err, fs.ErrNotExist) {
		return paths, ""
	}
	for _, path := range paths {
		if other, _ := os.Stat(path); !os.SameFile(own, other) { // SameFile is false for nil
			ignored = setting.From
		}
	}
	return []string{defaultInventory}, ignored
}

// unlistedOptions returns the options for reading an inventory without querying EC2, for use before any instance
// exists.
func unlistedOptions(paths []string) inventory.Options {
	return inventory.Options{Playbook: ".", Paths: paths, Listing: inventory.Unlisted}
}

func splitTags(c *cli.Context, flag string) []string {
	return lists.FlatMap(c.StringSlice(flag), tasks.SplitTags)
}

// playbookName returns the playbook argument, of which there must be exactly one.
func (p *program) playbookName(c *cli.Context) (string, error) {
	if c.NArg() == 0 {
		return "", usagef("which playbook? Name a file or a built-in playbook, such as site.yml: `pgrun --help` lists them")
	}
	name := c.Args().First()
	if err := p.refuseUnknownPlaybook(name); err != nil {
		return "", err
	}
	switch next := c.Args().Get(1); {
	case c.NArg() == 1:
		return name, nil
	case strings.Contains(next, "="):
		return "", usagef("a variable needs -e before it: -e %s=...", strings.Split(next, "=")[0])
	case !isYAML(next):
		return "", usagef("%q: a playbook takes no argument; the usage is `%s`, and `pgrun %s --help` lists its variables",
			next, p.describePlaybook(name).Usage(), name)
	}
	return "", usagef("one playbook at a time: %s (to run several, combine them with import_playbook)",
		strings.Join(c.Args().Slice(), ", "))
}

// refuseUnknownPlaybook returns an error with the nearest command or playbook, unless name is a file or built in.
func (p *program) refuseUnknownPlaybook(name string) error {
	if isFile(name) || slices.Contains(playbooks.BuiltIns(), name) {
		return nil
	}
	if advice := playbookhelp.AdviseForTerm(name); advice != "" {
		return usagef("there is no pgrun %s: %s", name, advice)
	}
	commands := lists.Map(p.newApp().VisibleCommands(), func(cmd *cli.Command) string { return cmd.Name })
	stems := lists.Map(playbooks.BuiltIns(), func(builtIn string) string { return strings.TrimSuffix(builtIn, ".yml") })
	stem := strings.TrimSuffix(name, ".yml")
	near := spelling.Nearest(stem, slices.Concat(commands, stems))
	if slices.Contains(commands, near) && (stem == name || stem == near) { // status.yml means the command too
		return usagef("there is no command or playbook %q (did you mean `pgrun %s`?)", name, near)
	}
	var problems config.Problems
	playbooks.Load(name, &config.Files{}, &problems)
	return problems.Err()
}

// isFile reports whether something has this path, or may have: the loader explains why it cannot be read.
func isFile(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// validateSite checks an inventory as site.yml would, without contacting any host.
func (p *program) validateSite(
	ctx context.Context, inv *inventory.Inventory, problems *config.Problems, unlisted bool,
) error {
	_, err := control.Prepare(ctx, control.Options{
		Self: p.self, Registry: p.registry, Problems: problems, Inventory: inv,
		Playbook: playbooks.Load(sitePlaybook, &config.Files{}, problems), ListOnly: true, Unlisted: unlisted,
	})
	return err
}

// The flag and the environment variable let pgrun use files that other users could change. One of them is needed on
// mounts that ignore chmod, and when root runs pgrun in another user's checkout.
const (
	trustFlag     = "trust-files"
	trustVariable = "PGRUN_TRUST_FILES"
	trustHelp     = `      --trust-files        use files that other users could change, although
                           they can run commands as you; or PGRUN_TRUST_FILES=1
`
)

// withTrust adds the flag --trust-files to a subcommand and to its help.
func withTrust(cmd *cli.Command) *cli.Command {
	const extraHelp = "variables that override all others\n"
	cmd.Flags = append(cmd.Flags, &cli.BoolFlag{Name: trustFlag})
	cmd.Description = strings.Replace(cmd.Description, extraHelp, extraHelp+trustHelp, 1)
	return cmd
}

// trustsAll reports whether the user chose to trust all files. The flag overrides the environment variable.
func trustsAll(c *cli.Context) bool {
	if c.IsSet(trustFlag) {
		return c.Bool(trustFlag)
	}
	return slices.Contains([]string{"1", "true", "yes", "on"}, strings.ToLower(os.Getenv(trustVariable)))
}

// checkTrust rejects files that other users could change. A non-root user may still use such a file by naming it on the
// command line. Root always needs --trust-files.
func checkTrust(c *cli.Context, playbook string, files *config.Files, problems *config.Problems) {
	trust, chosen := trustOf(c, playbook)
	files.CheckTrust(trust, chosen, problems)
}

// trustOf returns the policy that refuses files that other users could change. The second result reports whether a file
// is exempt from the policy.
func trustOf(c *cli.Context, playbook string) (trust config.Trust, chosen func(path string) bool) {
	trust, all := config.NewTrust(), trustsAll(c)
	trust.Consent = "add --" + trustFlag + " (or set " + trustVariable + "=1) if you trust everyone who can change it"
	return trust, func(path string) bool { return all || os.Geteuid() != 0 && isNamedFile(c, playbook, path) }
}

// isNamedFile reports whether the user chose a file on the command line, either directly or by naming an inventory
// whose directory contains the file.
func isNamedFile(c *cli.Context, playbook, path string) bool {
	if path == playbook && !slices.Contains(playbooks.BuiltIns(), playbook) {
		return true
	}
	if slices.Contains(c.StringSlice("extra-vars"), "@"+path) {
		return true
	}
	return slices.ContainsFunc(c.StringSlice("inventory"), func(source string) bool {
		dir := source
		if info, err := os.Stat(source); err != nil || !info.IsDir() {
			dir = filepath.Dir(source)
		}
		below, err := filepath.Rel(dir, path)
		return err == nil && (path == source || dir != "." && below != ".." && !strings.HasPrefix(below, "../"))
	})
}

// askConsent shows on a terminal the plan of a playbook that needs consent, and asks for the cluster's name. Scripts
// pass the name on the command line instead.
func (p *program) askConsent(c *cli.Context, plan *control.Plan, book *playbooks.Playbook) error {
	if !isInteractive() {
		return refuseUnagreed(c, plan, book)
	}
	if what, _ := plan.ConsentPrompt(); what == "" {
		return nil
	}
	if err := p.showPlan(c, plan, book); err != nil {
		return err
	}
	typed, err := consent.Ask(plan, book, os.Stdin, p.stderr)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if typed == "" {
		return usagef("no name was typed; nothing was changed")
	}
	var wrong *config.Error
	if err = plan.Agree(typed); errors.As(err, &wrong) {
		return usagef("%s; nothing was changed", wrong.Problems[0].Message)
	}
	return err
}

// readWithHiddenPrompt is readTypedLine for a run whose output is redirected, and which would seem to hang.
func readWithHiddenPrompt(ctx context.Context, echo bool, showPrompt func()) (string, error) {
	return readTypedLine(ctx, echo, func() {
		showPrompt()
		fmt.Fprintln(os.Stdin, "pgrun is waiting for your answer to the question in the redirected output.")
	})
}

// refuseUnagreed refuses a run that must not start without consent.
func refuseUnagreed(c *cli.Context, plan *control.Plan, book *playbooks.Playbook) error {
	if plan.Unagreed() == "" {
		return nil
	}
	how := "-e " + plan.Unagreed() + "=NAME"
	if c.Command.Name == "drill" {
		how = "--yes NAME"
	}
	what, _ := plan.ConsentPrompt()
	return usagef("%s needs your consent: preview it with --check, then confirm with %s, where NAME is %s",
		book.Path, how, what)
}

// showPlan shows what --check would, and returns the exit code of a run that would not succeed.
func (p *program) showPlan(c *cli.Context, plan *control.Plan, book *playbooks.Playbook) error {
	screen, isJSON := p.stdout, c.String("output") == "json"
	if isJSON || !isTerminal(p.stdout) && isTerminal(p.stderr) {
		screen = p.stderr
	}
	reporters := []report.Reporter{
		textReporter(screen, report.Options{Verbose: c.Bool("verbose"), Diff: c.Bool("diff"), Check: true}),
	}
	var events bytes.Buffer // a script expects one recap: the plan's only if no run follows
	if isJSON {
		reporters = append(reporters, recapWatcher{report.JSON(&events), &p.recap})
	}
	shown, err := withLogFile(c, reporters...)
	if err != nil {
		return err
	}
	summary, err := consent.ShowPlan(c.Context, plan, p.completeAdvice(c, plan, shown))
	if err != nil {
		return err
	}
	if summary.OK() {
		return nil
	}
	if _, err := events.WriteTo(p.stdout); err != nil {
		return err
	}
	fmt.Fprintf(p.stderr, "pgrun: nothing was changed: %s would not succeed\n", book.Path)
	return exitCode(report.ExitCode(summary.Kinds, false))
}
