package command

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/ansiblecfg"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner/control"
)

// defaultInventory is read when -i is not given.
const defaultInventory = "inventory.yml"

// sources returns the inventories of -i, or else the default ones.
func sources(c *cli.Context) ([]string, error) {
	if paths := c.StringSlice("inventory"); len(paths) > 0 {
		return paths, nil
	}
	paths, ignored := defaultSources(settingsOf(c).Config)
	if len(paths) == 0 {
		return nil, usagef("no inventory: name one with -i, or write one with pgrun init")
	}
	if ignored != "" {
		warnf(c, "%s is not used, since there is an %s here: choose one with -i", ignored, defaultInventory)
	}
	return paths, nil
}

// defaultSources returns inventory.yml if there is one, and else the inventories of Ansible's settings: a setting
// must not turn a command on other hosts than those of inventory.yml. ignored names a setting that would.
func defaultSources(cfg ansiblecfg.Config) (paths []string, ignored string) {
	setting := cfg.Get("defaults", "inventory", "ANSIBLE_INVENTORY")
	paths = setting.Paths(",")
	own, err := os.Stat(defaultInventory)
	if errors.Is(err, fs.ErrNotExist) {
		return paths, ""
	}
	for _, path := range paths {
		if other, _ := os.Stat(path); !os.SameFile(own, other) { // nil is no file's
			ignored = setting.From
		}
	}
	return []string{defaultInventory}, ignored
}

// unlisted reads an inventory before there are instances.
func unlisted(paths []string) inventory.Options {
	return inventory.Options{Playbook: ".", Paths: paths, Listing: inventory.Unlisted}
}

func splitTags(c *cli.Context, flag string) []string {
	var tags []string
	for _, text := range c.StringSlice(flag) {
		tags = append(tags, playbooks.SplitTags(text)...)
	}
	return tags
}

// playbookName returns the one argument of a run.
func playbookName(c *cli.Context) (string, error) {
	switch c.NArg() {
	case 0:
		return "", usagef("which playbook? A file, or one that is built in: %s (pgrun --help)", strings.Join(playbooks.BuiltIns(), ", "))
	case 1:
		name := c.Args().First()
		if why := noVerb(name); why != "" {
			return "", usagef("there is no pgrun %s: %s", name, why)
		}
		return name, nil
	}
	return "", usagef("one playbook at a time: %s (import_playbook joins several)", strings.Join(c.Args().Slice(), ", "))
}

// noVerb says what to do instead of a verb that a user of Ansible may look for.
func noVerb(name string) string {
	if _, err := os.Stat(name); err == nil {
		return "" // a playbook
	}
	if name == "ping" {
		return "pgrun exec all -m ping logs in on every host and changes nothing"
	}
	return ""
}

// trySite returns what site.yml would refuse of an inventory. It contacts no host.
func (p *program) trySite(
	ctx context.Context, inv *inventory.Inventory, problems *config.Problems, unlisted bool,
) error {
	_, err := control.Prepare(ctx, control.Options{
		Self: p.self, Registry: p.registry, Problems: problems, Inventory: inv,
		Playbook: playbooks.Load(siteBook, &config.Files{}, problems), ListOnly: true, Unlisted: unlisted,
	})
	return err
}

// The consent to files that others could change, for mounts that ignore chmod and for root in another user's checkout.
const (
	trustFlag     = "trust-files"
	trustVariable = "PGRUN_TRUST_FILES"
	trustHelp     = `      --trust-files        use files that other users could change, although
                           they can run commands as you; or PGRUN_TRUST_FILES=1
`
)

// withTrust adds the flag to a verb that calls checkTrust, and to its help after -e.
func withTrust(verb *cli.Command) *cli.Command {
	const extraHelp = "variables that override all others\n"
	verb.Flags = append(verb.Flags, &cli.BoolFlag{Name: trustFlag})
	verb.Description = strings.Replace(verb.Description, extraHelp, extraHelp+trustHelp, 1)
	return verb
}

// trustsAll reports whether the user consents. The flag overrides the variable.
func trustsAll(c *cli.Context) bool {
	if c.IsSet(trustFlag) {
		return c.Bool(trustFlag)
	}
	return slices.Contains([]string{"1", "true", "yes", "on"}, strings.ToLower(os.Getenv(trustVariable)))
}

// checkTrust refuses files that other users could change. Users may name such a
// file, since which files to follow is their decision. For root it is refused
// however it is named, unless root consents.
func checkTrust(c *cli.Context, playbook string, files *config.Files, problems *config.Problems) {
	trust, chosen := trustOf(c, playbook)
	files.CheckTrust(trust, chosen, problems)
}

// loadInventory loads the inventory of the command line. Its scripts are under the same rules as other files.
func loadInventory(c *cli.Context, o inventory.Options, problems *config.Problems) *inventory.Inventory {
	o.Resolver = net.DefaultResolver
	o.CheckScript = func(path string) error {
		if trust, chosen := trustOf(c, ""); !chosen(path) {
			return trust.CheckProgram(path)
		}
		return nil
	}
	return inventory.LoadWith(c.Context, o, problems)
}

// trustOf returns whose files may be used, and which ones whoever owns them.
func trustOf(c *cli.Context, playbook string) (trust config.Trust, chosen func(path string) bool) {
	trust, all := config.NewTrust(), trustsAll(c)
	trust.Consent = "add --" + trustFlag + " (or set " + trustVariable + "=1) if you trust all who can change it"
	return trust, func(path string) bool { return all || os.Geteuid() != 0 && named(c, playbook, path) }
}

// named reports whether the command line names a file, or an inventory
// beside which the file is.
func named(c *cli.Context, playbook, path string) bool {
	if path == playbook && !slices.Contains(playbooks.BuiltIns(), playbook) {
		return true
	}
	if slices.Contains(c.StringSlice("extra-vars"), "@"+path) {
		return true
	}
	return slices.ContainsFunc(c.StringSlice("inventory"), func(source string) bool {
		folder := source
		if info, err := os.Stat(source); err != nil || !info.IsDir() {
			folder = filepath.Dir(source)
		}
		below, err := filepath.Rel(folder, path)
		return err == nil && (path == source || folder != "." && below != ".." && !strings.HasPrefix(below, "../"))
	})
}
