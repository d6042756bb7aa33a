package command

import (
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner/control"
)

// flagsOf returns a subcommand's flags. "shared" is a space-separated list of the playbook flags to reuse; the
// subcommand's own flags follow them.
func flagsOf(shared string, own ...cli.Flag) []cli.Flag {
	var flags []cli.Flag
	all := runFlags()
	for name := range strings.FieldsSeq(shared) {
		flags = append(flags, all[slices.IndexFunc(all, func(f cli.Flag) bool { return f.Names()[0] == name })])
	}
	return append(flags, own...)
}

// checkOutput refuses an unknown format.
func checkOutput(c *cli.Context) error {
	if output := c.String("output"); output != "text" && output != "json" {
		return usagef("--output %s: must be text or json", output)
	}
	return nil
}

func runFlags() []cli.Flag {
	return append(becomeFlags(),
		&cli.StringSliceFlag{Name: "inventory", Aliases: []string{"i"}},
		&cli.StringSliceFlag{Name: "extra-vars", Aliases: []string{"e"}},
		&cli.StringFlag{Name: "limit", Aliases: []string{"l"}},
		&cli.StringSliceFlag{Name: "tags", Aliases: []string{"t"}},
		&cli.StringSliceFlag{Name: "skip-tags"},
		&cli.BoolFlag{Name: trustFlag},
		&cli.StringSliceFlag{Name: "vault-id"},
		&cli.StringSliceFlag{Name: "vault-password-file", Aliases: []string{"vault-pass-file"}},
		&cli.BoolFlag{Name: "ask-vault-pass", Aliases: []string{"ask-vault-password", "J"}},

		&cli.BoolFlag{Name: "check", Aliases: []string{"C"}},
		&cli.BoolFlag{Name: "no-restart"},
		&cli.DurationFlag{Name: "max-outage"},
		&cli.BoolFlag{Name: "local"},
		&cli.StringFlag{Name: "as"},
		&cli.BoolFlag{Name: "list-hosts"},
		&cli.BoolFlag{Name: "list-tasks"},
		&cli.BoolFlag{Name: "syntax-check"},
		&cli.BoolFlag{Name: "force-handlers"},
		&cli.StringFlag{Name: "start-at-task"},
		&cli.StringFlag{Name: "connection", Aliases: []string{"c"}},

		&cli.StringFlag{Name: "user", Aliases: []string{"u"}},
		&cli.StringFlag{Name: "private-key", Aliases: []string{"key-file"}},
		&cli.BoolFlag{Name: "accept-new-host-keys"},
		&cli.IntFlag{Name: "forks", Aliases: []string{"f"}, Value: 50},

		&cli.BoolFlag{Name: "diff", Aliases: []string{"D"}},
		&cli.BoolFlag{Name: "verbose", Aliases: []string{"v"}},
		&cli.StringFlag{Name: "output", Value: "text"},
		&cli.StringFlag{Name: "log-file"},
	)
}

// refusedFlag explains why a flag is not supported here, and what to use instead. It knows flags of ansible-playbook,
// of ansible-inventory and of other pgrun subcommands, and returns "" for any other flag.
func refusedFlag(name string) string {
	for _, refused := range []struct{ names, why string }{
		{"k ask-pass connection-password-file conn-pass-file", "pgrun does not prompt for an SSH password: " +
			"set `ansible_password: !env NAME` in the inventory, or use a key or an agent"},
		{"b become become-user become-method", "this flag applies to tasks, which only playbooks and pgrun exec run"},
		{"c connection", "use --local on the host itself"},
		{"ssh-common-args ssh-extra-args scp-extra-args sftp-extra-args", "set ansible_ssh_common_args in the inventory, " +
			"or use ~/.ssh/config"},
		{"m module-name a args", "use pgrun exec PATTERN -m MODULE -a ARGS"},
		{"start-at-task step", "choose tasks with --tags; pgrun's own roles are safe to rerun from the start"},
		{"force-handlers", "only playbooks have handlers"},
		{"flush-cache M module-path", "pgrun has no equivalent of this flag: leave it out"},
		{"T timeout", "set ansible_timeout (in seconds) in the inventory"},
		{"list-tags", "--list-tasks shows the tags of each role"},
		{"yes", "only pgrun drill has this flag; for a playbook such as restore.yml, use -e consent=NAME"},
		{"y", "to consent, use -e consent=NAME; to see a host's variables as YAML, pgrun inventory --host HOST"},
		{"inventory-file", "write --inventory"},
		{"subset", "write --limit"},
		{"limit l", "this command covers all hosts; pgrun inventory --host HOST shows one"},
		{"vars yaml toml export", "pgrun inventory --host HOST shows a host's variables as YAML; " +
			"--list shows all hosts as JSON"},
		{"output", "redirect the output with > FILE"},
		{"playbook-dir", "run pgrun inventory in that directory"},
	} {
		if slices.Contains(strings.Fields(refused.names), name) {
			return refused.why
		}
	}
	return ""
}

// normalizeArgs rewrites a command line into the form that package cli can parse: the subcommand, then the flags as
// --name or --name=value, then the arguments.
func (p *program) normalizeArgs(app *cli.App, args []string) ([]string, error) {
	// Package cli stops parsing flags at the first argument. Users may also combine short flags (-CD) or attach a value
	// (-f5).
	if len(args) == 0 {
		return args, nil
	}
	flags, arranged := app.Flags, args[:1:1]
	cmd := findSubcommand(app, args[1:])
	if cmd != nil {
		flags = cmd.Flags
		arranged = append(arranged, cmd.Name)
	}
	a := argParser{known: flagsByName(flags)}
	if cmd == nil {
		a.isVariable = p.isVariable
	}
	if err := a.parse(args[1:]); err != nil {
		return nil, err
	}
	if cmd != nil {
		a.arguments = a.arguments[1:]
	}
	if slices.Contains(a.flags, "--help") {
		topics := slices.Concat(arranged[1:], a.arguments) // the subcommand, or else the playbook
		return append([]string{args[0], helpName, "--"}, topics[:min(1, len(topics))]...), nil
	}
	if slices.Contains(a.flags, "--version") {
		return []string{args[0], "version", "--"}, nil
	}
	arranged = append(arranged, a.flags...)
	return append(append(arranged, "--"), a.arguments...), nil
}

func (p *program) isVariable(name string) bool {
	return slices.ContainsFunc(control.Catalog(p.registry), func(role playbooks.CatalogRole) bool {
		return slices.ContainsFunc(role.Actions, func(a playbooks.CatalogAction) bool {
			return slices.Contains(a.Takes, name)
		})
	})
}

// findSubcommand returns the subcommand named by the first argument that is neither a flag nor a flag's value.
func findSubcommand(app *cli.App, args []string) *cli.Command {
	known := flagsByName(app.Flags)
	for _, c := range app.Commands {
		maps.Copy(known, flagsByName(c.Flags))
	}
	a := argParser{known: known, lenient: true}
	_ = a.parse(args)
	if len(a.arguments) == 0 {
		return nil
	}
	return app.Command(a.arguments[0])
}

// flag describes a flag for normalizeArgs.
type flag struct {
	name  string // long name
	value bool   // takes a value
	many  bool   // may be repeated, and all values are used
}

func flagsByName(flags []cli.Flag) map[string]flag {
	known := map[string]flag{"help": {name: "help"}, "h": {name: "help"}, "version": {name: "version"}}
	for _, f := range flags {
		_, boolean := f.(*cli.BoolFlag)
		_, list := f.(*cli.StringSliceFlag)
		for _, name := range f.Names() {
			known[name] = flag{name: f.Names()[0], value: !boolean, many: list}
		}
	}
	return known
}

type argParser struct {
	known            map[string]flag
	lenient          bool // unknown flags are skipped
	flags, arguments []string
	// isVariable reports whether a playbook takes a variable of this name. It is nil for a subcommand.
	isVariable func(name string) bool
}

func (a *argParser) parse(args []string) error {
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		var err error
		switch {
		case arg == "--":
			a.arguments = append(a.arguments, args...)
			return nil
		case strings.HasPrefix(arg, "--"):
			args, err = a.parseLong(arg[2:], args)
		case strings.HasPrefix(arg, "-") && arg != "-":
			args, err = a.parseShort(arg[1:], args)
		default:
			a.arguments = append(a.arguments, arg)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// parseLong parses --name, --name=value or --name value, and returns the remaining arguments.
func (a *argParser) parseLong(text string, rest []string) ([]string, error) {
	name, value, has := strings.Cut(text, "=")
	f, ok := a.known[name]
	switch {
	case !ok || len(name) == 1:
		return rest, a.unknownFlagError("--"+name, name)
	case f.value && !has:
		return a.parseValue(f, "--"+name, rest)
	}
	return rest, a.addFlag(f, value, has)
}

// parseValue takes a flag's value from the next argument. It rejects another flag as the value: otherwise `--log-file
// --check` would treat --check as a file name.
func (a *argParser) parseValue(f flag, shown string, rest []string) ([]string, error) {
	switch {
	case len(rest) == 0:
		return rest, a.usageErrorf("%s needs a value", shown)
	case len(rest[0]) > 1 && rest[0][0] == '-':
		return rest, a.usageErrorf("%s needs a value; %s is a flag (to pass it as the value, use %s=%s)",
			shown, rest[0], shown, rest[0])
	}
	return rest[1:], a.addFlag(f, rest[0], true)
}

// parseShort parses -x, -xyz, -xvalue or -x value.
func (a *argParser) parseShort(text string, rest []string) ([]string, error) {
	for i, letter := range text {
		name := string(letter)
		f, ok := a.known[name]
		if !ok {
			return rest, a.unknownFlagError("-"+text, name)
		}
		if !f.value {
			_ = a.addFlag(f, "", false)
			continue
		}
		value := text[i+len(name):]
		if value == "" {
			return a.parseValue(f, "-"+name, rest)
		}
		return rest, a.addFlag(f, strings.TrimPrefix(value, "="), true)
	}
	return rest, nil
}

// addFlag validates a flag and its value, and appends the flag to a.flags.
func (a *argParser) addFlag(f flag, value string, has bool) error {
	text := "--" + f.name
	if f.value {
		switch given := func(other string) bool { return strings.HasPrefix(other, text+"=") }; {
		case strings.Trim(value, " \t\n,") == "" && f.name != "extra-vars":
			// An unset shell variable, as in -l "$HOST", must not select all hosts.
			return a.usageErrorf("%s needs a value, but got an empty string", text)
		case !f.many && slices.ContainsFunc(a.flags, given):
			return a.usageErrorf("%s is given twice, but takes only one value: combine the values", text)
		}
	}
	if has {
		text += "=" + value
	}
	a.flags = append(a.flags, text)
	return nil
}

func (a *argParser) unknownFlagError(shown, name string) error {
	if why := refusedFlag(name); why != "" {
		return a.usageErrorf("%s: %s", shown, why)
	}
	if a.isVariable != nil && a.isVariable(name) {
		return a.usageErrorf("unknown flag %s: a playbook's variable is written -e %s=VALUE", shown, name)
	}
	var all []string
	for name := range a.known {
		if len(name) > 1 {
			all = append(all, name)
		}
	}
	if near := spelling.Nearest(name, all); near != "" && len(name) > 1 {
		return a.usageErrorf("unknown flag %s (did you mean --%s?)", shown, near)
	}
	return a.usageErrorf("unknown flag %s (pgrun --help lists them)", shown)
}

// usageErrorf returns a usage error, or nil in lenient mode.
func (a *argParser) usageErrorf(format string, args ...any) error {
	if a.lenient {
		return nil
	}
	return usagef(format, args...)
}
