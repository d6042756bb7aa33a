package command

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

const inventoryHelp = `One of:
  --graph [GROUP]  all groups and their hosts, or only one group
  --host HOST      the variables of a host, as roles and tasks get them: the
                   sections of pgrun's roles are merged key by key, and any
                   other variable is replaced as a whole
  --explain HOST   the same, with the line that set each value, and the values
                   that it overrides
  --list           JSON, like ansible-inventory --list. As in Ansible, a later
                   mapping replaces an earlier one here, also in a section
  --ports          the ports that services listen on, and which groups of the
                   cluster and which networks have to reach them. A firewall
                   must allow these, and SSH from the machine that runs pgrun

  -i, --inventory FILE     inventory file or directory, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others

Secrets are not shown, but --list shows those written in plain text, as
ansible-inventory does. No value of an encrypted file is shown.`

func (p *program) inventoryCommand() *cli.Command {
	return withTrust(&cli.Command{
		Name: "inventory", Usage: "Shows the inventory's groups, hosts and variables",
		UsageText:   "pgrun inventory --graph [GROUP] | --host HOST | --explain HOST | --list | --ports",
		Description: inventoryHelp,
		Flags: flagsOf("inventory extra-vars",
			&cli.BoolFlag{Name: "graph"}, &cli.BoolFlag{Name: "list"}, &cli.BoolFlag{Name: "ports"},
			&cli.StringFlag{Name: "host"}, &cli.StringFlag{Name: "explain"},
		),
		Action: p.runInventory,
	})
}

func (p *program) runInventory(c *cli.Context) error {
	if !hasOneView(c) {
		return usagef("inventory takes one of --graph, --host HOST, --explain HOST, --list and --ports (pgrun inventory " +
			"--help)")
	}
	paths, err := inventorySources(c)
	if err != nil {
		return err
	}
	// Like Ansible, use the working directory as the playbook directory here.
	options := inventory.Options{Playbook: ".", Paths: paths, Extra: c.StringSlice("extra-vars"), Vault: vaultOf(c)}
	if c.Bool("list") {
		options.Listing = inventory.Current
	}
	inv, problems := p.loadInventory(c, options)
	inv.Groups, inv.Sections = p.registry.Groups(), p.registry.Names()
	inv.WarnStrays(problems)
	printWarnings(p.stderr, problems)
	if err := problems.Err(); err != nil {
		return err
	}
	return p.showView(c, inv)
}

// listHosts loads the inventory. It prints warnings only for a dynamic inventory, whose list of instances may be stale
// or incomplete, and if two inventories have become one cluster: that makes what follows misleading.
func (p *program) listHosts(c *cli.Context, paths []string) (*inventory.Inventory, *config.Problems) {
	options := inventory.Options{Playbook: ".", Paths: paths, Extra: c.StringSlice("extra-vars"), Vault: vaultOf(c)}
	options.Local = c.Bool("local")
	inv, problems := p.loadInventory(c, options)
	if inv.Dynamic() {
		printWarnings(p.stderr, problems)
		return inv, problems
	}
	for _, warning := range problems.Warnings() {
		if warning.Path == "cluster.name" {
			fmt.Fprintf(p.stderr, "warning: %s\n", warning)
		}
	}
	return inv, problems
}

func (p *program) showView(c *cli.Context, inv *inventory.Inventory) error {
	switch {
	case c.IsSet("host"):
		return p.showHost(inv, c.String("host"), inv.WriteHost)
	case c.IsSet("explain"):
		return p.showHost(inv, c.String("explain"), inv.Explain)
	case c.Bool("list"):
		return inv.List(p.stdout)
	case c.Bool("ports"):
		return p.showPorts(p.stdout, inv)
	}
	return p.showGraph(inv, c.Args().First())
}

// hasOneView reports whether exactly one of --graph, --host, --explain, --list and --ports is given. A positional
// argument is allowed only with --graph.
func hasOneView(c *cli.Context) bool {
	chosen := lists.Count([]string{"graph", "list", "host", "explain", "ports"}, c.IsSet)
	return chosen == 1 && (c.NArg() == 0 || c.NArg() == 1 && c.Bool("graph"))
}

// showGraph shows all groups, or one group and its descendants.
func (p *program) showGraph(inv *inventory.Inventory, group string) error {
	if group == "" {
		return inv.Graph(p.stdout)
	}
	if err := inv.GraphOf(p.stdout, group); err != nil {
		return usageError{err}
	}
	return nil
}

// showHost shows one host, whose name must be exact.
func (p *program) showHost(inv *inventory.Inventory, name string, show func(io.Writer, *inventory.Host) error) error {
	if host := inv.Host(name); host != nil {
		return show(p.stdout, host)
	}
	names := lists.Map(inv.Hosts, func(host *inventory.Host) string { return host.Name })
	return usagef("the inventory has no host %q%s", name, spelling.DidYouMean(name, names))
}

// showPorts prints a table of the ports that services listen on, and who needs access to them.
func (p *program) showPorts(w io.Writer, inv *inventory.Inventory) error {
	problems := &config.Problems{}
	ports := control.Ports(inv, p.registry, problems)
	if err := problems.Err(); err != nil {
		return err
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CLUSTER\tPORT\tSERVICE\tOPEN TO\tON")
	for _, port := range ports {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", port.Cluster, formatPort(port.Port), port.What, openTo(port.Port),
			strings.Join(port.Hosts, " "))
	}
	return table.Flush()
}

// formatPort returns a string such as 5432, 8125/udp or vrrp.
func formatPort(port runner.Port) string {
	switch {
	case port.Portless():
		return port.Protocol
	case port.Protocol != "":
		return strconv.Itoa(port.Number) + "/" + port.Protocol
	}
	return strconv.Itoa(port.Number)
}

// openTo lists the groups and networks that need access to a port.
func openTo(port runner.Port) string {
	return strings.Join(slices.Concat(port.Groups, lists.Map(port.Networks, netip.Prefix.String)), ", ")
}
