package command

import (
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v2"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/command/internal/schema"
	"github.com/pgrun/pgrun/docs"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

func (p *program) roleCommand() *cli.Command {
	return &cli.Command{
		Name: "role", Usage: "Prints a role's keys, with defaults and explanations",
		UsageText: "pgrun role [NAME]", Description: "Without a name: the roles and their actions.",
		Action: p.runRole,
	}
}

func (p *program) runRole(c *cli.Context) error {
	switch c.NArg() {
	case 0:
		_, err := fmt.Fprint(p.stdout, p.roleList())
		return err
	case 1:
	default:
		return usagef("role takes one name")
	}
	name := c.Args().First()
	entry, ok := p.registry.Find(name)
	if !ok {
		return usagef("there is no role %q%s", name, spelling.DidYouMean(name, p.registry.Names()))
	}
	text, ok := docs.Role(name)
	if !ok {
		return printDefaults(p.stdout, entry)
	}
	_, err := fmt.Fprintln(p.stdout, strings.TrimSpace(text))
	return err
}

// printDefaults prints the defaults of a custom role, whose documentation is not in the binary.
func printDefaults(out io.Writer, entry runner.Entry) error {
	fmt.Fprintln(out, "# The keys of this custom role, with their defaults.")
	encoder := yaml.NewEncoder(out)
	encoder.SetIndent(2)
	if err := encoder.Encode(map[string]runner.Role{entry.Name: entry.New()}); err != nil {
		return fmt.Errorf("cannot print the keys of role %s: %w", entry.Name, err)
	}
	return encoder.Close()
}

// roleList returns each role with its actions.
func (p *program) roleList() string {
	var b strings.Builder
	for _, role := range control.Catalog(p.registry) {
		fmt.Fprintf(&b, "%s\n", role.Name)
		for _, action := range role.Actions {
			fmt.Fprintf(&b, "  %s", action.Name)
			if action.OneByOne {
				b.WriteString(", one host at a time")
			}
			b.WriteString("\n")
		}
	}
	return b.String()
}

const schemaHelp = `With it, an editor that runs yaml-language-server completes, explains and
checks the keys. init writes the file; write it again after an upgrade of pgrun.
The editor does not mark a mistyped section name, which could be a variable of
your own, or a value that a role refuses: site.yml --syntax-check finds those.
The first line of an inventory names the file, relative to the inventory:

  # yaml-language-server: $schema=inventory.schema.json

In group_vars and host_vars, add #/definitions/variables to the file's path.
The editor reports tags such as !file until its settings list them:

  "yaml.customTags": ["!file", "!env", "!vault", "!ssm", "!secretsmanager",
    "!command sequence", "!unsafe", "!unsafe sequence", "!unsafe mapping"]`

func (p *program) schemaCommand() *cli.Command {
	return &cli.Command{
		Name: "schema", Usage: "Prints the JSON Schema of the inventory",
		UsageText: "pgrun schema > " + schema.FileName, Description: schemaHelp,
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return usagef("schema takes no argument: it prints one schema for all inventories")
			}
			text, err := p.buildSchema()
			if err != nil {
				return err
			}
			_, err = p.stdout.Write(text)
			return err
		},
	}
}

func (p *program) buildSchema() ([]byte, error) { return schema.Build(p.registry, release.Number) }
