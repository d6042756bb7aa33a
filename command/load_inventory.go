package command

import (
	"fmt"
	"net"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws/roster"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner/control"
)

// loadInventory loads the inventory given on the command line. As with other files, it refuses an inventory script that
// other users could change. If EC2 cannot list a region, a command that contacts hosts first asks them for that list.
func (p *program) loadInventory(c *cli.Context, o inventory.Options) (*inventory.Inventory, *config.Problems) {
	lookup := &roster.Lookup{}
	o.Resolver, o.Lookup = net.DefaultResolver, lookup
	lookup.Outages.Note = func(text string) { p.printNotes([]string{text}) }
	lookup.Outages.Warn = func(text string) { warnf(c, "%s", text) }
	o.CheckScript = func(path string) error {
		if trust, chosen := trustOf(c, ""); !chosen(path) {
			return trust.CheckProgram(path)
		}
		return nil
	}
	problems := &config.Problems{}
	inv := inventory.LoadWith(c.Context, o, problems)
	gaps := lookup.Gaps()
	if len(gaps) == 0 || !hasFlag(c.Command, "private-key") || o.Local || isListOnly(c) {
		return inv, problems
	}
	if checkTrust(c, "", inv.Files, problems); problems.Count() > 0 { // a login runs the inventory's ProxyCommand
		return inv, problems
	}
	p.printNotes([]string{fmt.Sprintf("EC2 is unavailable in %s: asking the other hosts for its instances",
		gaps[0].Region)})
	if err := p.askForLostRegions(c, inv); err != nil {
		warnf(c, "no host could be asked: %v", err)
		return inv, problems
	}
	problems = &config.Problems{}
	return inventory.LoadWith(c.Context, o, problems), problems
}

func (p *program) askForLostRegions(c *cli.Context, inv *inventory.Inventory) error {
	transport, err := p.newTransport(c, 0, (&eventRelay{stderr: p.stderr}).forward)
	if err != nil {
		return err
	}
	defer transport.Dialer.Close()
	return control.AskForLostRegions(c.Context, control.Options{
		Self: p.self, Registry: p.registry, Inventory: inv, Transport: transport, Limit: c.String("limit"),
	})
}
