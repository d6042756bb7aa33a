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
	"github.com/pgrun/pgrun/command/internal/helptext"
	"github.com/pgrun/pgrun/command/internal/scaffold"
	"github.com/pgrun/pgrun/command/internal/shell"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

const completionHelp = `It completes verbs, flags, playbooks, tags and roles, and the hosts and groups
of the inventory that the line names. Completing contacts no host and reads no
secret. The Debian package installs the scripts; otherwise add a line:

  ~/.bashrc                     eval "$(pgrun completion bash)"
  ~/.zshrc, after compinit      eval "$(pgrun completion zsh)"
  ~/.config/fish/config.fish    pgrun completion fish | source`

func (p *program) completionVerb() *cli.Command {
	return &cli.Command{
		Name: "completion", Usage: "Prints the script by which a shell completes pgrun's command line",
		UsageText: "pgrun completion bash|zsh|fish", Description: completionHelp,
		Action: func(c *cli.Context) error {
			script, ok := shell.Script(c.Args().First(), p.name)
			if !ok || c.NArg() != 1 {
				return usagef("completion takes one shell: bash, zsh or fish (pgrun completion --help)")
			}
			_, err := p.stdout.Write(script)
			return err
		},
	}
}

// completeVerb is what the scripts call; package shell says how.
func (p *program) completeVerb() *cli.Command {
	return &cli.Command{
		Name: "__complete", Hidden: true,
		Action: func(c *cli.Context) error {
			return shell.Answer(p.stdout, p.complete(shell.Read(c.Args().Get(0), c.Args().Get(1))))
		},
	}
}

// cursor marks the word to complete. No argument can contain it.
const cursor = "\x00"

// typing is a command line that is not finished.
type typing struct {
	*program
	arrangement
	verb *cli.Command // of a playbook: one without a name
}

// complete arranges the line as a run would, and looks where the word ends up.
func (p *program) complete(line shell.Line) []shell.Choice {
	app, args := p.app(), slices.Concat(line.Before, []string{line.Word + cursor}, line.After)
	t := typing{program: p, verb: verbIn(app, args)}
	if t.verb == nil {
		t.verb = &cli.Command{Flags: app.Flags, Description: helpTemplate}
	}
	t.arrangement = arrangement{known: names(t.verb.Flags), lenient: true}
	_ = t.take(args) // it is lenient
	for i, argument := range t.arguments {
		if word, ok := strings.CutSuffix(argument, cursor); ok && word != "-" {
			return t.argument(i, word)
		}
	}
	for _, f := range t.flags {
		if f, ok := strings.CutSuffix(f, cursor); ok && !isLetter(line.Word) {
			name, word, _ := strings.Cut(f[2:], "=")
			return t.value(name, word)
		}
	}
	if !strings.HasPrefix(line.Word, "-") {
		return nil
	}
	return t.flagNames(line.Word)
}

// isLetter reports whether a word is a flag such as -i, whose value is the next word.
func isLetter(word string) bool { return len(word) == 2 && word[0] == '-' }

// offer returns the choices for those names that begin with the word.
func offer(word, about string, names ...string) []shell.Choice {
	var choices []shell.Choice
	for _, name := range names {
		if rest, ok := strings.CutPrefix(name, word); ok {
			choices = append(choices, shell.Choice{Rest: rest, About: about})
		}
	}
	return choices
}

func (t typing) flagNames(word string) []shell.Choice {
	help := helptext.Parse(t.verb.Description)
	choices := offer(word, "show the help", "--help")
	if t.verb.Name == "" {
		choices = append(choices, offer(word, "print the version", "--version")...)
	}
	for _, f := range t.verb.Flags {
		long := "--" + f.Names()[0]
		choices = append(choices, offer(word, helptext.About(help, long), long)...)
		if isLetter(word) && slices.Contains(f.Names(), word[1:]) {
			choices = append(choices, offer(word, helptext.About(help, long), word)...)
		}
	}
	return choices
}

// argument completes a word that belongs to no flag. The first is the verb or the playbook.
func (t typing) argument(place int, word string) []shell.Choice {
	switch {
	case place == 0:
		return append(t.verbNames(word), t.playbookNames(word)...)
	case t.verb.Name == "vault":
		return vaultArgument(place, word)
	case place > 1:
	case t.verb.Name == "role":
		return offer(word, "", t.registry.Names()...)
	case t.verb.Name == execName:
		return t.pattern(lastPiece(word, ",:!&"))
	case t.verb.Name == "completion":
		return offer(word, "", shell.Names()...)
	case t.verb.Name == "init":
		return fileNames(word, isYAML)
	case t.verb.Name == "inventory" && slices.Contains(t.flags, "--graph"):
		return groupNames(word, t.hosts())
	}
	if word == "" {
		return t.flagNames(word) // nothing else can follow
	}
	return nil
}

func (t typing) verbNames(word string) []shell.Choice {
	help := helptext.Parse(helpTemplate)
	var choices []shell.Choice
	for _, verb := range t.app().VisibleCommands() {
		choices = append(choices, offer(word, helptext.About(help, verb.Name), verb.Name)...)
	}
	return choices
}

func (t typing) playbookNames(word string) []shell.Choice {
	inventories := t.inventories()
	files := fileNames(word, func(path string) bool { return isYAML(path) && !slices.Contains(inventories, path) })
	return append(files, offer(word, "built-in playbook", playbooks.BuiltIns()...)...)
}

// value completes the value of a flag.
func (t typing) value(flag, word string) []shell.Choice {
	switch flag {
	case "inventory", "private-key", "log-file", "vault-password-file", "new-vault-password-file",
		"become-password-file":
		return fileNames(word, anyFile)
	case "limit":
		return t.pattern(lastPiece(word, ",:!&"))
	case "as", "host", "explain":
		return hostNames(word, t.hosts())
	case "tags", "skip-tags":
		return offer(lastPiece(word, ","), "", t.playbook().Tags()...)
	case "extra-vars":
		return t.variable(word)
	case "cluster", "yes":
		return offer(word, "", t.clusterNames()...)
	case "role", "database":
		return offer(word, "", t.objectNames(flag+"s")...)
	}
	return offer(word, "", fixedValues(flag)...)
}

// variable completes what follows -e.
func (t typing) variable(word string) []shell.Choice {
	if path, ok := strings.CutPrefix(word, "@"); ok {
		return fileNames(path, anyFile)
	}
	name, value, named := strings.Cut(lastPiece(word, " "), "=")
	switch {
	case !named:
		var choices []shell.Choice
		for _, v := range t.variables() {
			choices = append(choices, offer(name, v.What, v.Name+"=")...)
		}
		return choices
	case name == "host", name == "to":
		return hostNames(value, t.hosts())
	case name == "consent":
		return offer(value, "", t.clusterNames()...)
	}
	return offer(value, "", fixedValues(name)...)
}

// fixedValues returns all that a flag or a variable takes, where those are few.
func fixedValues(name string) []string {
	switch name {
	case "output":
		return []string{"text", "json"}
	case "become-method":
		return []string{"sudo"}
	case "arch":
		return []string{"amd64", "arm64"}
	case "topology":
		return append(scaffold.Topologies(), scaffold.AWSTopology)
	case "kill":
		return []string{service.Leader, service.Replica, service.Balancer, service.Etcd}
	case "type":
		return []string{"full", "diff", "incr"}
	case "force", "end":
		return []string{"true"}
	case "latest":
		return []string{"true", "incomplete"}
	case "keep":
		return []string{"leader"}
	case "without":
		return []string{"archive"}
	}
	return nil
}

// lastPiece returns what follows the last of the separators.
func lastPiece(word, separators string) string {
	return word[strings.LastIndexAny(word, separators)+1:]
}

// fileNames offers folders, and the files that are wanted.
func fileNames(word string, wanted func(path string) bool) []shell.Choice {
	folder, begun := filepath.Split(word)
	entries, _ := os.ReadDir(cmp.Or(folder, ".")) // what cannot be read is not offered
	var paths []string
	for _, entry := range entries {
		path := folder + entry.Name()
		if !strings.HasPrefix(path, word) || begun == "" && entry.Name()[0] == '.' {
			continue
		}
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			paths = append(paths, path+"/")
		} else if wanted(path) {
			paths = append(paths, path)
		}
	}
	return offer(word, "", paths...)
}

func anyFile(string) bool { return true }

func isYAML(path string) bool { return filepath.Ext(path) == ".yml" || filepath.Ext(path) == ".yaml" }

// isStream reports whether reading a path could block, or take input from another program.
func isStream(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && !info.Mode().IsRegular()
}

// inventories returns those of the line's -i, or the default one.
func (t typing) inventories() []string {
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

// hosts returns what can be read of the inventory. Loading resolves no secret, and asks no cloud.
func (t typing) hosts() []*inventory.Host {
	paths := slices.DeleteFunc(t.inventories(), isStream)
	options := inventory.Options{Playbook: ".", Paths: paths, Listing: inventory.Offline}
	return inventory.LoadWith(context.Background(), options, &config.Problems{}).Hosts
}

// playbook returns that of the line, or site.yml while there is none.
func (t typing) playbook() *playbooks.Playbook {
	name := "site.yml"
	if t.verb.Name == "" && len(t.arguments) > 0 && !isStream(t.arguments[0]) {
		name = t.arguments[0]
	}
	return playbooks.Load(name, &config.Files{}, &config.Problems{}).Expand(control.Catalog(t.registry))
}

// variables returns those that the playbook takes from -e.
func (t typing) variables() []runner.Variable {
	var taken []runner.Variable
	for _, play := range t.playbook().Plays {
		for _, entry := range play.Roles {
			for _, v := range t.action(entry).Takes {
				if v.Required || v.Consent || slices.Contains(entry.With, v.Name) {
					taken = append(taken, v)
				}
			}
		}
	}
	return taken
}

func (t typing) action(entry playbooks.RoleEntry) runner.Action {
	role, ok := t.registry.Find(entry.Role)
	if !ok {
		return runner.Action{}
	}
	if actor, ok := role.New().(runner.Actor); ok {
		for _, action := range actor.Actions() {
			if action.Name == entry.Action {
				return action
			}
		}
	}
	return runner.Action{}
}

// pattern completes one term of --limit.
func (t typing) pattern(term string) []shell.Choice {
	if path, ok := strings.CutPrefix(term, "@"); ok {
		return fileNames(path, anyFile)
	}
	hosts := t.hosts()
	return append(hostNames(term, hosts), groupNames(term, hosts)...)
}

func hostNames(word string, hosts []*inventory.Host) []shell.Choice {
	var choices []shell.Choice
	for _, host := range hosts {
		choices = append(choices, offer(word, "host", host.Name)...)
	}
	return choices
}

func groupNames(word string, hosts []*inventory.Host) []shell.Choice {
	var choices []shell.Choice
	for _, host := range hosts {
		choices = append(choices, offer(word, "group", append([]string{"all"}, host.Groups...)...)...)
	}
	return choices
}

func (t typing) clusterNames() []string {
	var sections []*yaml.Node
	for _, host := range t.hosts() {
		sections = append(sections, host.Section("cluster"))
	}
	return namesIn(sections)
}

// objectNames returns the names in a list of the section postgres.
func (t typing) objectNames(key string) []string {
	var objects []*yaml.Node
	for _, host := range t.hosts() {
		if _, list := config.Get(host.Section("postgres"), key); list != nil {
			objects = append(objects, list.Content...)
		}
	}
	return namesIn(objects)
}

func namesIn(mappings []*yaml.Node) []string {
	var found []string
	for _, mapping := range mappings {
		if _, name := config.Get(mapping, "name"); name != nil && name.ShortTag() == "!!str" {
			found = append(found, name.Value)
		}
	}
	return found
}
