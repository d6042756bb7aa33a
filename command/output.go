package command

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/pgrun/pgrun/command/internal/advice"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner/control"
)

// newReporter returns the reporters selected by the flags. next is a hint shown to the user after a run that changed
// something.
func (p *program) newReporter(c *cli.Context, next string) (report.Reporter, error) {
	return withLogFile(c, p.stdoutReporter(c, next))
}

// withLogFile adds the reporter of --log-file to others.
func withLogFile(c *cli.Context, reporters ...report.Reporter) (report.Reporter, error) {
	if path := c.String("log-file"); path != "" {
		log, err := report.Log(path)
		if err != nil {
			return nil, usageError{err}
		}
		reporters = append(reporters, log)
	}
	return report.Multi(reporters...), nil
}

// completeAdvice returns a reporter that adds this run's inventory and login to the commands that messages advise.
func (p *program) completeAdvice(c *cli.Context, plan *control.Plan, to report.Reporter) report.Reporter {
	var flags []string
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" && (flag != "-e" || strings.HasPrefix(value, "@")) { // other variables may be secrets
				flags = append(flags, flag, value)
			}
		}
	}
	add("-i", c.StringSlice("inventory")...)
	add("-e", c.StringSlice("extra-vars")...)
	add("-u", c.String("user"))
	add("--private-key", c.String("private-key"))
	add("--vault-id", c.StringSlice("vault-id")...)
	add("--vault-password-file", c.StringSlice("vault-password-file")...)
	for _, name := range []string{"ask-vault-pass", "ask-become-pass"} {
		if c.Bool(name) {
			flags = append(flags, "--"+name)
		}
	}
	// A pager leaves one of the streams on the terminal. A page has a reader, whoever wrote it.
	isAttended := isHTML(c) || slices.ContainsFunc([]*os.File{os.Stdin, os.Stdout, os.Stderr}, isTerminal)
	program := p.name
	if strings.HasPrefix(program, "pgrun") { // also as downloaded, with a version or an architecture
		program = ""
	}
	return advice.Renderer{
		Program:   program,
		Inventory: plan, Describe: advice.DescribeBuiltIns(p.registry), IsAttended: isAttended,
		Ran: describeRun(c), Flags: flags, LocalFlags: listLocalFlags(c),
	}.Attach(to)
}

// describeRun returns this run's command as advice would give it. It is only compared: a variable may be a secret.
func describeRun(c *cli.Context) []string {
	ran := []string{cmp.Or(c.Args().First(), c.Command.Name)}
	for flag, values := range map[string][]string{
		"-e": c.StringSlice("extra-vars"), "-l": {c.String("limit")},
		"-t": {strings.Join(splitTags(c, "tags"), ",")}, "--skip-tags": splitTags(c, "skip-tags"),
	} {
		for _, value := range values {
			// Advice gets the files of variables anyway, and no variable makes status another command.
			if value != "" && (flag != "-e" || c.NArg() > 0 && !strings.HasPrefix(value, "@")) {
				ran = append(ran, flag, value)
			}
		}
	}
	for _, name := range []string{"check", "no-restart"} {
		if c.Bool(name) {
			ran = append(ran, "--"+name)
		}
	}
	return ran
}

func listLocalFlags(c *cli.Context) []string {
	switch {
	case !c.Bool("local"):
		return nil
	case c.String("as") == "":
		return []string{"--local"}
	}
	return []string{"--local", "--as", c.String("as")}
}

func (p *program) stdoutReporter(c *cli.Context, next string) report.Reporter {
	o := report.Options{Verbose: c.Bool("verbose"), Diff: c.Bool("diff"), Check: c.Bool("check"), Next: next}
	switch {
	case c.String("output") == "json":
		return report.JSON(p.stdout)
	case c.Command.Name == execName && !o.Verbose:
		o.Color = shouldColor(p.stdout)
		return report.Answers(p.stdout, p.stderr, o)
	}
	return textReporter(p.stdout, o)
}

func textReporter(f *os.File, o report.Options) report.Reporter {
	if !shouldColor(f) {
		return report.Plain(f, o)
	}
	o.Color = true
	return report.Terminal(f, func() (int, int) { return terminalSize(f) }, o)
}

// howToConnect returns a hint about `pgrun connect` to show after site.yml. It returns "" with --local, because pgrun
// is then running on a cluster host, not on a client.
func howToConnect(o control.Options) string {
	if !o.Playbook.BuiltIn || o.Playbook.Path != sitePlaybook || o.Local {
		return ""
	}
	return fmt.Sprintf("`pgrun connect -i %s` shows how to connect", strings.Join(o.Inventory.Paths, " -i "))
}

func shouldColor(f *os.File) bool {
	return isTerminal(f) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// isInteractive reports whether stdin is a terminal, so that a user can answer a prompt.
func isInteractive() bool { return isTerminal(os.Stdin) }

func terminalSize(f *os.File) (columns, rows int) {
	columns, rows, err := term.GetSize(int(f.Fd()))
	if err != nil || columns < 1 || rows < 1 {
		return 80, 24
	}
	return columns, rows
}

// printListing writes the output of --list-hosts, --list-tasks and --syntax-check.
func (p *program) printListing(c *cli.Context, plan *control.Plan, book *playbooks.Playbook) error {
	if c.String("output") == "json" {
		return p.listJSON(c, plan, book)
	}
	if !c.Bool("list-hosts") && !c.Bool("list-tasks") {
		verdict := "no problems"
		if book.Library != nil && len(taskload.LibraryOf(book.Library).Unsupported) > 0 {
			verdict = report.Count(len(taskload.LibraryOf(book.Library).Unsupported), "unsupported task") +
				" that no host is certain to reach,"
		}
		_, err := fmt.Fprintf(p.stdout, "%s: %s in %s on %s; secrets were not read\n",
			playbookTitle(book), verdict, report.Count(len(plan.Plays), "play"), report.Count(len(plan.Hosts), "host"))
		return err
	}
	known := control.Catalog(p.registry)
	var b strings.Builder
	fmt.Fprintf(&b, "playbook: %s\n", playbookTitle(book))
	for i, planned := range plan.Plays {
		fmt.Fprintf(&b, "\nplay %d (%s): %s%s\n", i+1, planned.Play.Hosts, planned.Play.Name, tagList(planned.Play.Tags))
		if c.Bool("list-hosts") {
			listHosts(&b, planned.Hosts)
		}
		if c.Bool("list-tasks") {
			listRoles(&b, planned.Play, known)
			listTasks(&b, tasksOf(c, planned.Play))
		}
	}
	_, err := fmt.Fprint(p.stdout, b.String())
	return err
}

func listHosts(b *strings.Builder, hosts []string) {
	fmt.Fprintf(b, "  hosts (%d):\n", len(hosts))
	for _, host := range hosts {
		fmt.Fprintf(b, "    %s\n", host)
	}
}

func listRoles(b *strings.Builder, play playbooks.Play, known playbooks.Catalog) {
	if len(play.Roles) > 0 {
		b.WriteString("  roles:\n")
	}
	for _, entry := range play.Roles {
		text := entry.String()
		if action, ok := known.Action(entry); ok && action.OneByOne {
			text += ", one host at a time"
		}
		if len(entry.With) > 0 {
			text += ", takes -e " + strings.Join(entry.With, ", -e ")
		}
		fmt.Fprintf(b, "    %s%s\n", text, tagList(entry.Tags))
	}
}

func tasksOf(c *cli.Context, play playbooks.Play) []taskload.Listed {
	if play.Tasks == nil || !c.Bool("list-tasks") {
		return nil
	}
	return taskload.PlayOf(play.Tasks).List(splitTags(c, "tags"), splitTags(c, "skip-tags"))
}

func listTasks(b *strings.Builder, tasks []taskload.Listed) {
	if len(tasks) > 0 {
		b.WriteString("  tasks:\n")
	}
	for _, task := range tasks {
		if task.Role != "" {
			task.Name = task.Role + ": " + task.Name
		}
		fmt.Fprintf(b, "    %s%s\n", quote.Printable(task.Name), tagList(task.Tags))
	}
}

func tagList(tags []string) string {
	if len(tags) == 0 {
		return ""
	}
	return "  [" + strings.Join(tags, ", ") + "]"
}

func playbookTitle(book *playbooks.Playbook) string {
	if book.BuiltIn {
		return book.Path + " (built in)"
	}
	return book.Path
}

// playbookListing is the JSON output of --list-hosts and --list-tasks.
type playbookListing struct {
	Playbook string       `json:"playbook"`
	BuiltIn  bool         `json:"built_in"`
	Plays    []listedPlay `json:"plays"`
}

type listedPlay struct {
	Name    string            `json:"name"`
	Pattern string            `json:"pattern"`
	Tags    []string          `json:"tags,omitempty"`
	Hosts   []string          `json:"hosts,omitempty"` // with --list-hosts
	Roles   []listedRole      `json:"roles,omitempty"` // with --list-tasks
	Tasks   []taskload.Listed `json:"tasks,omitempty"` // with --list-tasks
}

type listedRole struct {
	Role     string   `json:"role"`
	Action   string   `json:"action,omitempty"`
	OneByOne bool     `json:"one_by_one,omitempty"`
	Takes    []string `json:"takes,omitempty"` // variables accepted from -e
	Tags     []string `json:"tags,omitempty"`
}

func (p *program) listJSON(c *cli.Context, plan *control.Plan, book *playbooks.Playbook) error {
	list, known := playbookListing{Playbook: book.Path, BuiltIn: book.BuiltIn, Plays: []listedPlay{}},
		control.Catalog(p.registry)
	for _, planned := range plan.Plays {
		play := listedPlay{Name: planned.Play.Name, Pattern: planned.Play.Hosts, Tags: planned.Play.Tags}
		play.Tasks = tasksOf(c, planned.Play)
		if c.Bool("list-hosts") {
			play.Hosts = planned.Hosts
		}
		for _, entry := range planned.Play.Roles {
			if action, _ := known.Action(entry); c.Bool("list-tasks") {
				play.Roles = append(play.Roles, listedRole{
					Role: entry.Role, Action: entry.Action, OneByOne: action.OneByOne, Takes: entry.With, Tags: entry.Tags,
				})
			}
		}
		list.Plays = append(list.Plays, play)
	}
	return json.NewEncoder(p.stdout).Encode(list)
}
