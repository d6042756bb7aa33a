package command

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner/control"
	"github.com/urfave/cli/v2"
)

//go:embed starter.yml
var starter []byte

const initHelp = `FILE is inventory.yml by default. The authority's certificate is in ca.crt
beside it, and its key and the passwords are in secrets/. No file that exists is
overwritten. On a terminal, and without flags, init asks for what it needs.
For the topology aws, init writes inventory/ and the rest into the folder DIR.

      --topology NAME      bare-minimum, simple, reference, production,
                           nine-node or aws
      --regions REGIONS    for aws: one to three, the leader's first
      --hosts HOSTS        their addresses, in the topology's order and with
                           commas; NAME=ADDRESS names a host too
  -u, --user USER          log in as this user (default: admin)
      --address ADDRESS    a free address for the balancers to share
      --networks NETWORKS  from where clients may connect (default: the hosts'
                           own networks, a /24 or /64 each)
      --name NAME          the cluster's name (default: main)
      --next               make only an authority that replaces the one beside
                           FILE, for rotate-ca.yml`

func (p *program) initVerb() *cli.Command {
	return &cli.Command{
		Name: "init", Usage: "Writes an inventory, and makes its passwords and an authority for TLS",
		UsageText: "pgrun init [FILE] [--topology NAME --hosts HOSTS [flags]]\n" +
			"pgrun init [DIR] --topology aws --regions REGIONS [--name NAME]",
		Description: initHelp,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "topology"}, &cli.StringFlag{Name: "hosts"}, &cli.StringFlag{Name: "user", Aliases: []string{"u"}},
			&cli.StringFlag{Name: "address"}, &cli.StringFlag{Name: "networks"}, &cli.StringFlag{Name: "name"},
			&cli.StringFlag{Name: "regions"}, &cli.BoolFlag{Name: "next"},
		},
		Action: p.init,
	}
}

func (p *program) init(c *cli.Context) error {
	if c.NArg() > 1 {
		return usagef("init takes one file")
	}
	path := c.Args().First()
	if path == "" {
		path = defaultInventory
	}
	if c.Bool("next") && c.NumFlags() > 1 {
		return usagef("--next makes only an authority: leave the other flags out")
	}
	if c.Bool("next") {
		return nextAuthority(p.stdout, filepath.Dir(path))
	}
	if c.String("topology") == awsTopology {
		return p.initAWS(c)
	}
	if c.IsSet("regions") {
		return usagef("--regions is for --topology aws only")
	}
	return p.initFile(c, path)
}

// initFile writes an inventory that lists its hosts.
func (p *program) initFile(c *cli.Context, path string) error {
	if _, err := os.Lstat(path); err == nil { // before any question
		return existsAlready(path)
	}
	text, err := p.describe(c, path)
	if err != nil {
		return err
	}
	if err := create(path, text, 0o644); err != nil {
		return err
	}
	if err := makeAuthority(p.stdout, filepath.Dir(path)); err != nil {
		return errors.Join(err, os.Remove(path)) // which names the authority
	}
	if err := makeSecrets(filepath.Dir(path), passwordFile, text); err != nil {
		return err
	}
	if bytes.Contains(text, []byte("i_accept_split_brain: true")) {
		fmt.Fprintf(p.stdout, "This inventory has no fencing: if a balancer hangs, two balancers may hold the shared address at once. To prevent that, set pacemaker.fencing in %s.\n\n", path)
	}
	_, err = fmt.Fprintf(p.stdout, "wrote %s, and what it needs: passwords in secrets/, and an authority for TLS, whose certificate is ca.crt.\n"+
		"Make sure that it has your hosts, then see what would happen:\n\n  pgrun site.yml -i %s --check\n", path, path)
	return err
}

// describe returns the text of the new inventory. It is the starter if nobody says what
// the cluster is like.
func (p *program) describe(c *cli.Context, path string) ([]byte, error) {
	wanted := newCluster{
		topology: c.String("topology"), hosts: c.String("hosts"), user: c.String("user"),
		address: c.String("address"), networks: c.String("networks"), name: c.String("name"),
	}
	if wanted == (newCluster{}) {
		if !isTerminal(os.Stdin) || !isTerminal(p.stdout) {
			return starter, nil
		}
		var err error
		if wanted, err = askForCluster(os.Stdin, p.stdout); err != nil {
			return nil, err
		}
	}
	text, err := wanted.inventory(path)
	if err != nil {
		return nil, err
	}
	return text, p.try(c.Context, path, text)
}

// try finds what site.yml would refuse, before there is any file. So it has an authority of
// its own for this.
func (p *program) try(ctx context.Context, path string, text []byte) error {
	certificate, _, err := pki.NewAuthority("a trial")
	if err != nil {
		return fmt.Errorf("make an authority: %w", err)
	}
	text = bytes.Replace(text, []byte("!file ca.crt"), strconv.AppendQuote(nil, string(certificate)), 1)
	problems := &config.Problems{}
	_, err = control.Prepare(ctx, control.Options{
		Self: p.self, Registry: p.registry, Problems: problems, Inventory: inventory.Parse(path, text, problems),
		Playbook: playbooks.Load("site.yml", &config.Files{}, problems), ListOnly: true,
	})
	return err
}
