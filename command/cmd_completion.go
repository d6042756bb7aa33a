package command

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/command/internal/ansiblecfg"
	"github.com/pgrun/pgrun/command/internal/connstring"
	"github.com/pgrun/pgrun/command/internal/helptext"
	"github.com/pgrun/pgrun/command/internal/scaffold"
	"github.com/pgrun/pgrun/command/internal/shell"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/internal/playbookinfo"
	"github.com/pgrun/pgrun/internal/service/drillkit"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner/control"
)

const completionHelp = `It completes commands, flags, playbooks with their variables, tags and roles,
and the hosts and groups of the selected inventory. It contacts no host and
reads no secret. The Debian package installs the scripts; otherwise add a line:

  ~/.bashrc                     eval "$(pgrun completion bash)"
  ~/.zshrc, after compinit      eval "$(pgrun completion zsh)"
  ~/.config/fish/config.fish    pgrun completion fish | source`

func (p *program) completionCommand() *cli.Command {
	return &cli.Command{
		Name: "completion", Usage: "Prints the shell completion script",
		UsageText: "pgrun completion bash|zsh|fish", Description: completionHelp,
		Action: func(c *cli.Context) error {
			script, ok := shell.Script(c.Args().First(), p.name)
			if !ok || c.NArg() != 1 {
				return usagef("completion needs the name of one shell: bash, zsh or fish (pgrun completion --help)")
			}
			_, err := p.stdout.Write(script)
			return err
		},
	}
}

// completeCommand is the hidden subcommand that the completion scripts call. Package shell describes the protocol.
func (p *program) completeCommand() *cli.Command {
	return &cli.Command{
		Name: "__complete", Hidden: true,
		Action: func(c *cli.Context) error {
			return shell.Answer(p.stdout, p.completeLine(shell.Read(c.Args().Get(0), c.Args().Get(1))))
		},
	}
}

// cursor is appended to the word being completed, to mark it. No real argument can contain a NUL byte.
const cursor = "\x00"

// completer completes a partly typed command line.
type completer struct {
	*program
	argParser
	command *cli.Command // has no name if the line runs a playbook
}

// completeLine returns the shell completions for the word at the cursor, which may be an argument, a flag or a flag's
// value.
func (p *program) completeLine(line shell.Line) []shell.Choice {
	app, args := p.newApp(), slices.Concat(line.Before, []string{line.Word + cursor}, line.After)
	t := completer{program: p, command: findSubcommand(app, args)}
	if t.command == nil {
		t.command = &cli.Command{Flags: app.Flags, Description: helpReference}
	}
	t.argParser = argParser{known: flagsByName(t.command.Flags), lenient: true}
	_ = t.parse(args) // lenient parsing does not fail
	for i, argument := range t.arguments {
		if word, ok := strings.CutSuffix(argument, cursor); ok && word != "-" {
			return t.completeArgument(i, word)
		}
	}
	for _, f := range t.flags {
		if f, ok := strings.CutSuffix(f, cursor); ok && !isShortFlag(line.Word) {
			name, word, _ := strings.Cut(f[2:], "=")
			return t.completeValue(name, word)
		}
	}
	if !strings.HasPrefix(line.Word, "-") {
		return nil
	}
	return t.flagNames(line.Word)
}

// isShortFlag reports whether word is a one-letter flag such as -i, whose value is the next word.
func isShortFlag(word string) bool { return len(word) == 2 && word[0] == '-' }

// matchingChoices returns a choice for each name that starts with word.
func matchingChoices(word, about string, names ...string) []shell.Choice {
	var choices []shell.Choice
	for _, name := range names {
		if rest, ok := strings.CutPrefix(name, word); ok {
			choices = append(choices, shell.Choice{Rest: rest, About: about})
		}
	}
	return choices
}

func (t completer) flagNames(word string) []shell.Choice {
	help := helptext.Parse(t.command.Description)
	choices := matchingChoices(word, "show the help", "--help")
	if t.command.Name == "" {
		choices = append(choices, matchingChoices(word, "print the version", "--version")...)
	}
	for _, f := range t.command.Flags {
		long := "--" + f.Names()[0]
		choices = append(choices, matchingChoices(word, helptext.About(help, long), long)...)
		if isShortFlag(word) && slices.Contains(f.Names(), word[1:]) {
			choices = append(choices, matchingChoices(word, helptext.About(help, long), word)...)
		}
	}
	return choices
}

// completeArgument completes a positional argument. The first one is the subcommand or the playbook.
func (t completer) completeArgument(place int, word string) []shell.Choice {
	switch {
	case place == 0, place == 1 && t.command.Name == helpName:
		return append(t.subcommandNames(word), t.playbookNames(word)...)
	case t.command.Name == "vault":
		return vaultArgument(place, word)
	case place > 1:
	case t.command.Name == "role":
		return matchingChoices(word, "", t.registry.Names()...)
	case t.command.Name == execName:
		return t.completePattern(lastPiece(word, ",:!&"))
	case t.command.Name == "completion":
		return matchingChoices(word, "", shell.Names()...)
	case t.command.Name == "init":
		return fileNames(word, isYAML)
	case t.command.Name == "inventory" && slices.Contains(t.flags, "--graph"):
		return groupNames(word, t.loadHosts())
	}
	if word == "" {
		return t.flagNames(word) // only flags can follow
	}
	return nil
}

func (t completer) subcommandNames(word string) []shell.Choice {
	help := helptext.Parse(helpReference)
	var choices []shell.Choice
	for _, cmd := range t.newApp().VisibleCommands() {
		choices = append(choices, matchingChoices(word, helptext.About(help, cmd.Name), cmd.Name)...)
	}
	return choices
}

func (t completer) playbookNames(word string) []shell.Choice {
	inventories := t.inventoryPaths()
	choices := fileNames(word, func(path string) bool { return isYAML(path) && !slices.Contains(inventories, path) })
	for _, group := range playbookinfo.BuiltIns() {
		for _, h := range group.Playbooks {
			choices = append(choices, matchingChoices(word, h.Phrase(), h.Name)...)
		}
	}
	return choices
}

// completeValue completes the value of a flag.
func (t completer) completeValue(flag, word string) []shell.Choice {
	switch flag {
	case "inventory", "private-key", "log-file", "vault-password-file", "new-vault-password-file",
		"become-password-file":
		return fileNames(word, anyFile)
	case "limit":
		return t.completePattern(lastPiece(word, ",:!&"))
	case "as", "host", "explain":
		return hostNames(word, t.loadHosts())
	case "tags", "skip-tags":
		return matchingChoices(lastPiece(word, ","), "", t.loadPlaybook().Tags()...)
	case "service":
		return matchingChoices(lastPiece(word, ","), "", serviceNames()...)
	case "extra-vars":
		return t.completeVariable(word)
	case "cluster", "yes":
		return matchingChoices(word, "", t.clusterNames()...)
	case "role", "database":
		return matchingChoices(word, "", t.objectNames(flag+"s")...)
	}
	if flag == "output" && t.command.Name == "connect" {
		return matchingChoices(word, "", append(fixedValues(flag), "string")...)
	}
	if flag == "output" && slices.Contains([]string{"status", "audit"}, t.command.Name) {
		return matchingChoices(word, "", append(fixedValues(flag), "html")...)
	}
	return matchingChoices(word, "", fixedValues(flag)...)
}

// completeVariable completes the value of -e.
func (t completer) completeVariable(word string) []shell.Choice {
	if path, ok := strings.CutPrefix(word, "@"); ok {
		return fileNames(path, anyFile)
	}
	name, value, named := strings.Cut(lastPiece(word, " "), "=")
	var choices []shell.Choice
	for _, v := range playbookinfo.Variables(t.loadPlaybook(), t.registry) {
		switch {
		case !named:
			choices = append(choices, matchingChoices(name, v.What, v.Name+"=")...)
		case v.Name == name:
			return t.completeForm(v.Form, value)
		}
	}
	return choices
}

// completeForm completes the value of a playbook's variable. See runner.Variable.Form.
func (t completer) completeForm(form, word string) []shell.Choice {
	switch form {
	case "HOST":
		return hostNames(word, t.loadHosts())
	case "CLUSTER":
		return matchingChoices(word, "", t.clusterNames()...)
	case "DIR":
		return fileNames(word, func(string) bool { return false })
	case strings.ToUpper(form): // another placeholder
		return nil
	}
	return matchingChoices(word, "", strings.Split(form, "|")...)
}

// fixedValues returns the allowed values of a flag, or nil if they are not a fixed set.
func fixedValues(name string) []string {
	switch name {
	case "output":
		return []string{"text", "json"}
	case "driver":
		return connstring.DriverNames()
	case "since", "until":
		return []string{"10m", "1h", "1d", "today", "yesterday"}
	case "become-method":
		return []string{"sudo"}
	case "arch":
		return []string{"amd64", "arm64"}
	case "topology":
		return append(scaffold.Topologies(), scaffold.AWSTopology)
	case "kill":
		return []string{drillkit.Leader, drillkit.Host, drillkit.Replica, drillkit.Balancer, drillkit.Etcd}
	}
	return nil
}

// lastPiece returns what follows the last of the separators.
func lastPiece(word, separators string) string {
	return word[strings.LastIndexAny(word, separators)+1:]
}

// fileNames offers all directories, and the files for which wanted returns true.
func fileNames(word string, wanted func(path string) bool) []shell.Choice {
	dir, begun := filepath.Split(word)
	entries, _ := os.ReadDir(cmp.Or(dir, ".")) // an unreadable directory gives no choices
	var paths []string
	for _, entry := range entries {
		path := dir + entry.Name()
		if !strings.HasPrefix(path, word) || begun == "" && entry.Name()[0] == '.' {
			continue
		}
		if osfile.IsDir(path) {
			paths = append(paths, path+"/")
		} else if wanted(path) {
			paths = append(paths, path)
		}
	}
	return matchingChoices(word, "", paths...)
}

func anyFile(string) bool { return true }

func isYAML(path string) bool { return filepath.Ext(path) == ".yml" || filepath.Ext(path) == ".yaml" }

// isStream reports whether a path is a pipe, device or socket. Reading one could block, or consume another program's
// input.
func isStream(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && !info.Mode().IsRegular()
}

// inventoryPaths returns the paths given with -i, or the default inventory.
func (t completer) inventoryPaths() []string {
	var paths []string
	for _, f := range t.flags {
		if path, ok := strings.CutPrefix(f, "--inventory="); ok {
			paths = append(paths, path)
		}
	}
	if len(paths) == 0 {
		paths, _ = defaultSources(ansiblecfg.Load())
	}
	return paths
}

// loadHosts returns the hosts that can be read from the inventory. It resolves no secrets and calls no cloud API.
func (t completer) loadHosts() []*inventory.Host {
	paths := slices.DeleteFunc(t.inventoryPaths(), isStream)
	options := inventory.Options{Playbook: ".", Paths: paths, Listing: inventory.Offline}
	return inventory.LoadWith(context.Background(), options, &config.Problems{}).Hosts
}

// loadPlaybook returns the playbook named on the line, or site.yml if there is none yet.
func (t completer) loadPlaybook() *playbooks.Playbook {
	name := "site.yml"
	if t.command.Name == "" && len(t.arguments) > 0 && !isStream(t.arguments[0]) {
		name = t.arguments[0]
	}
	return playbooks.Load(name, &config.Files{}, &config.Problems{}).Expand(control.Catalog(t.registry))
}

// completePattern completes one term of --limit.
func (t completer) completePattern(term string) []shell.Choice {
	if path, ok := strings.CutPrefix(term, "@"); ok {
		return fileNames(path, anyFile)
	}
	hosts := t.loadHosts()
	return append(hostNames(term, hosts), groupNames(term, hosts)...)
}

func hostNames(word string, hosts []*inventory.Host) []shell.Choice {
	return matchingChoices(word, "host", lists.Map(hosts, func(host *inventory.Host) string { return host.Name })...)
}

func groupNames(word string, hosts []*inventory.Host) []shell.Choice {
	return lists.FlatMap(hosts, func(host *inventory.Host) []shell.Choice {
		return matchingChoices(word, "group", append([]string{"all"}, host.Groups...)...)
	})
}

func (t completer) clusterNames() []string {
	sections := lists.Map(t.loadHosts(), func(host *inventory.Host) *yaml.Node { return host.Section("cluster") })
	return namesIn(sections)
}

// objectNames returns the names of the items in postgres.<key>, such as postgres.roles or postgres.databases.
func (t completer) objectNames(key string) []string {
	var objects []*yaml.Node
	for _, host := range t.loadHosts() {
		if _, list := yamlnode.Get(host.Section("postgres"), key); list != nil {
			objects = append(objects, list.Content...)
		}
	}
	return namesIn(objects)
}

func namesIn(mappings []*yaml.Node) []string {
	var found []string
	for _, mapping := range mappings {
		if _, name := yamlnode.Get(mapping, "name"); name != nil && name.ShortTag() == "!!str" {
			found = append(found, name.Value)
		}
	}
	return found
}
