package command

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/adopt"
	"github.com/pgrun/pgrun/command/internal/scaffold"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles/pki"
)

//go:embed starter.yml
var starter []byte

const initHelp = `FILE is inventory.yml by default. The CA certificate is written to ca.crt beside
it, the CA key and the passwords to secrets/, and a schema for editors to
inventory.schema.json. Existing files are never overwritten. git ignores
secrets/, so keep a copy of it. On a terminal, and without flags, init asks for
what it needs.
For the topology aws, init writes inventory/ and the other files into DIR.

Topologies, with their hosts in order. production and aws include backups; the
others need --backup.
  reference      3 databases with etcd, 2 balancers with PgBouncer
  production     3 databases with etcd and PgBouncer, 2 balancers, 1 backup
                 host, 1 monitor host
  bare-minimum   2 databases with etcd, 1 etcd; no balancer
  nine-node      3 etcd, 3 databases, 3 balancers with Pacemaker
  simple         1 etcd, 3 databases, 1 balancer; for learning
  aws            EC2 instances in one to three regions, with backups in S3

      --topology NAME      one of those above
      --regions REGIONS    for aws: one to three, the leader's first
      --standby NAME       for aws with two regions: create a standby cluster
                           of this name in the second region, instead of one
                           cluster that spans both
      --hosts HOSTS        comma-separated host addresses, in the topology's
                           order; NAME=ADDRESS also sets a host's name
  -u, --user USER          log in as this user (default: admin; Ubuntu's cloud
                           images have ubuntu)
      --private-key FILE   log in with this key (default: SSH agent and ~/.ssh)
      --address ADDRESS    a free address for the balancers to share, or none:
                           clients then name all balancers. Most clouds do not
                           route such an address, so give none there
      --backup PLACE       where backups go: the ADDRESS or NAME=ADDRESS of a
                           further host, s3://BUCKET[/DIRECTORY], or none
      --s3-region REGION   the bucket's region
      --s3-endpoint HOST   the storage's HOST[:PORT] (default: Amazon's)
      --networks NETWORKS  networks that clients may connect from (default: the
                           hosts' own networks, a /24 or /64 each)
      --name NAME          the cluster's permanent name (default: main)
      --database NAME      the application's database (default: app)
      --hardened           write cluster.hardening: cis, for the CIS benchmark
      --from URI           fill the inventory from a running server, to move it
                           to other hosts: by adoption if USER is a superuser
                           and the version stays, else by import. init only
                           reads the server. URI is postgresql://USER@HOST:PORT.
                           The password is in the URI, PGPASSWORD or ~/.pgpass
      --postgres-version N
                           with --from: the new cluster's major version
                           (default: the server's, or 17 if that is too old)
      --ca                 only create a CA beside FILE, for an inventory
                           that has none
      --next               only create a new CA to replace the one beside
                           FILE, for rotate-ca.yml`

func (p *program) initCommand() *cli.Command {
	return &cli.Command{
		Name: "init", Usage: "Writes an inventory, and generates its passwords and a CA for TLS",
		UsageText: "pgrun init [FILE] [--topology NAME --hosts HOSTS [flags]] [--from URI]\n" +
			"pgrun init [DIR] --topology aws --regions REGIONS [--name NAME] [--standby NAME]",
		Description: initHelp,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "topology"}, &cli.StringFlag{Name: "hosts"},
			&cli.StringFlag{Name: "user", Aliases: []string{"u"}},
			&cli.StringFlag{Name: "address"}, &cli.StringFlag{Name: "networks"}, &cli.StringFlag{Name: "name"},
			&cli.StringFlag{Name: "regions"}, &cli.StringFlag{Name: "standby"}, &cli.StringFlag{Name: "from"},
			&cli.StringFlag{Name: "backup"}, &cli.StringFlag{Name: "s3-region"}, &cli.StringFlag{Name: "s3-endpoint"},
			&cli.StringFlag{Name: "private-key"}, &cli.StringFlag{Name: "database"},
			&cli.BoolFlag{Name: "next"}, &cli.BoolFlag{Name: "hardened"}, &cli.IntFlag{Name: "postgres-version"},
			&cli.BoolFlag{Name: "ca"},
		},
		Action: p.runInit,
	}
}

func (p *program) createOnlyCA(c *cli.Context, dir string) error {
	flag, create := "--ca", scaffold.FirstAuthority
	if c.Bool("next") {
		flag, create = "--next", scaffold.NextAuthority
	}
	if c.NumFlags() > 1 {
		return usagef("%s only creates a CA: leave the other flags out", flag)
	}
	return create(p.stdout, dir)
}

func (p *program) runInit(c *cli.Context) error {
	if c.NArg() > 1 {
		return usagef("init takes one file")
	}
	path := c.Args().First()
	path = cmp.Or(path, defaultInventory)
	if c.Bool("ca") || c.Bool("next") {
		return p.createOnlyCA(c, filepath.Dir(path))
	}
	if c.IsSet("postgres-version") && !c.IsSet("from") {
		return usagef("--postgres-version is for --from only: set cluster.postgres_version in the inventory")
	}
	if c.String("topology") == scaffold.AWSTopology {
		return p.initAWS(c)
	}
	for _, flag := range []string{"regions", "standby"} {
		if c.IsSet(flag) {
			return usagef("--%s is for --topology aws only", flag)
		}
	}
	return p.initFile(c, path)
}

// initFile writes a static inventory, as opposed to one that gets its hosts from EC2.
func (p *program) initFile(c *cli.Context, path string) error {
	if _, err := os.Lstat(path); err == nil { // check before prompting
		return scaffold.ExistsAlready(path)
	}
	if c.IsSet("from") {
		return p.initFrom(c, path)
	}
	text, _, err := p.buildInventory(c, path)
	if err != nil {
		return err
	}
	if !bytes.Equal(text, starter) { // the unchanged starter inventory contains no user input to validate
		if err := p.validateInventory(c.Context, path, hardenIfAsked(c, text)); err != nil {
			return err
		}
	}
	if err := p.writeInventory(c, path, text); err != nil {
		return err
	}
	return scaffold.PrintBuildSteps(p.stdout, path)
}

func (p *program) writeInventory(c *cli.Context, path string, text []byte) error {
	jsonSchema, err := p.buildSchema()
	if err != nil {
		return err
	}
	return scaffold.Write(p.stdout, path, hardenIfAsked(c, text), jsonSchema)
}

func hardenIfAsked(c *cli.Context, text []byte) []byte {
	if c.Bool("hardened") {
		return scaffold.Harden(text)
	}
	return text
}

// initFrom writes the inventory for a cluster that replaces a running server. It queries the server before it
// prompts the user.
func (p *program) initFrom(c *cli.Context, path string) error {
	if c.IsSet("database") {
		return usagef("--database: with --from, the cluster gets the source's databases: leave the flag out")
	}
	address, err := adopt.Parse(c.String("from"))
	if err != nil {
		return usagef("--from: %v", err)
	}
	source, err := adopt.Read(c.Context, address, c.Int("postgres-version"))
	if err != nil {
		return p.refuseSource(err)
	}
	text, name, err := p.buildInventory(c, path)
	if err != nil {
		return err
	}
	if !bytes.Equal(text, starter) { // its addresses are only examples
		if err := source.RefuseAsHost(text); err != nil {
			return p.refuseSource(err)
		}
	}
	if text, err = source.Fill(text); err != nil {
		return usagef("--from: %v", err)
	}
	if err := p.validateInventory(c.Context, path, hardenIfAsked(c, text)); err != nil {
		fmt.Fprintf(p.stderr, "pgrun: nothing was written, because site.yml would reject this inventory; "+
			"fix the flags or the source server:\n")
		return err
	}
	if err := p.writeInventory(c, path, text); err != nil {
		return err
	}
	if err := source.SavePassword(filepath.Dir(path)); err != nil {
		return err
	}
	source.Tell(p.stdout, p.stderr, path, cmp.Or(name, "main"))
	return nil
}

func (p *program) refuseSource(err error) error {
	fmt.Fprintf(p.stderr, "pgrun: nothing was written: %v\n", err)
	if errors.Is(err, adopt.ErrUnread) {
		return exitCode(report.ExitUnreachable)
	}
	return exitCode(report.ExitRefused)
}

// buildInventory returns the text of the new inventory, based on the flags or on the user's answers. With neither flags
// nor a terminal, it returns the example starter.yml. name is the cluster's name, if the user has chosen one.
func (p *program) buildInventory(c *cli.Context, path string) (text []byte, name string, err error) {
	wanted := scaffold.Cluster{
		Topology: c.String("topology"), Hosts: c.String("hosts"), User: c.String("user"),
		Address: c.String("address"), Networks: c.String("networks"), Name: c.String("name"),
		Database: c.String("database"), Key: c.String("private-key"),
		Backup: scaffold.Backup{Target: c.String("backup"), Region: c.String("s3-region"), Endpoint: c.String("s3-endpoint")},
	}
	if wanted == (scaffold.Cluster{}) {
		if !isTerminal(os.Stdin) || !isTerminal(p.stdout) {
			return starter, "", nil
		}
		validate := func(text []byte) error { return p.validateInventory(c.Context, path, hardenIfAsked(c, text)) }
		if wanted, err = scaffold.Ask(os.Stdin, p.stdout, c.IsSet("from"), validate); err != nil {
			return nil, "", err
		}
	}
	text, err = wanted.Inventory(path)
	return text, wanted.Name, err
}

// validateInventory checks the text of a new inventory as site.yml would.
func (p *program) validateInventory(ctx context.Context, path string, text []byte) error {
	// ca.crt is not written yet, so substitute a temporary CA.
	certificate, _, err := pki.NewAuthority("a trial")
	if err != nil {
		return fmt.Errorf("cannot create a CA: %w", err)
	}
	text = bytes.Replace(text, []byte("!file ca.crt"), strconv.AppendQuote(nil, string(certificate)), 1)
	problems := &config.Problems{}
	return p.validateSite(ctx, inventory.Parse(path, text, problems), problems, false)
}

// initAWS writes the inventory of a cluster on EC2, and its secrets. It does not contact AWS.
func (p *program) initAWS(c *cli.Context) error {
	for _, flag := range []string{
		"hosts", "user", "address", "networks", "from", "backup", "s3-region", "s3-endpoint", "private-key", "database",
	} {
		if c.IsSet(flag) {
			return usagef("--%s: --topology aws takes only --regions, --name and --standby: leave the flag out, "+
				"and edit the files that init writes", flag)
		}
	}
	cluster, err := scaffold.NewAWSCluster(cmp.Or(c.String("name"), "main"), c.String("regions"))
	if err != nil {
		return err
	}
	if c.IsSet("standby") {
		if cluster, err = cluster.WithStandby(c.String("standby")); err != nil {
			return err
		}
	}
	cluster.IsHardened = c.Bool("hardened")
	jsonSchema, err := p.buildSchema()
	if err != nil {
		return err
	}
	return cluster.Write(p.stdout, cmp.Or(c.Args().First(), "."), jsonSchema)
}
