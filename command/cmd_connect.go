package command

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/access"
	"github.com/pgrun/pgrun/command/internal/connstring"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner/control"
)

const connectHelp = `Clients connect to the address that the balancers share. If there is no shared
address, they connect to the balancers. If there are no balancers, they connect
to the database hosts. The first address has no pool, unless the inventory asks
for one. The direct address then follows, for migrations, dumps and people.

  -i, --inventory FILE     inventory file or directory, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others
      --cluster NAME       which cluster, if the inventory has several
      --role ROLE          log in as this role (default: the first of
                           postgres.roles that owns a database)
      --database NAME      (default: the database that the role or its group
                           owns or has grants in, or the only one)
      --replica            read from a replica
      --driver NAME        print the settings for asyncpg, django, dotnet, jdbc,
                           libpq, miniflux, node, pdo, pq, psycopg, rails or
                           sqlalchemy
      --direct             print only the direct address
      --ca-file PATH       where the clients have the CA certificate
      --ip                 print IP addresses even if pki.names has a name
      --output FORMAT      text, json, or string: only the URI or the driver's
                           settings, for scripts
      --exec               start psql at the direct address, with the password
                           of the inventory; arguments after -- go to psql`

func (p *program) connectCommand() *cli.Command {
	return &cli.Command{
		Name: "connect", Usage: "Shows how applications and people connect to a cluster",
		UsageText:   "pgrun connect [--role ROLE] [--driver NAME] [--exec [-- PSQL-ARGUMENTS]]",
		Description: connectHelp,
		Flags: flagsOf("inventory extra-vars output",
			&cli.StringFlag{Name: "cluster"}, &cli.StringFlag{Name: "role"}, &cli.StringFlag{Name: "database"},
			&cli.BoolFlag{Name: "replica"}, &cli.BoolFlag{Name: "exec"}, &cli.BoolFlag{Name: "direct"},
			&cli.StringFlag{Name: "driver"}, &cli.StringFlag{Name: "ca-file"}, &cli.BoolFlag{Name: "ip"},
		),
		Action: p.runConnect,
	}
}

func (p *program) runConnect(c *cli.Context) error {
	if err := checkConnectFlags(c); err != nil {
		return err
	}
	paths, err := inventorySources(c)
	if err != nil {
		return err
	}
	inv, problems := p.listHosts(c, paths)
	if checkTrust(c, "", inv.Files, problems); problems.Err() != nil { // --exec runs the inventory's !command secrets
		return problems.Err()
	}
	clusters := control.AccessTo(c.Context, inv, p.registry, c.Bool("exec"), problems)
	if err := problems.Err(); err != nil {
		return err
	}
	chosen, err := chooseCluster(clusters, c.String("cluster"))
	if err != nil {
		return err
	}
	if len(chosen.Writes) == 0 || len(chosen.Reads) == 0 {
		return usagef("the cluster %s has no host in the group postgres", chosen.Cluster)
	}
	ports := control.Ports(inv, p.registry, &config.Problems{}) // control.AccessTo has reported them
	cluster := access.New(inv, ports, clusters, chosen)
	login, notes, err := cluster.ChooseLogin(c.String("role"), c.String("database"))
	if err != nil {
		return usagef("%v", err)
	}
	request := access.Request{Login: login, IsReplica: c.Bool("replica"), IsDirect: c.Bool("direct"), ByIP: c.Bool("ip")}
	if c.Bool("exec") {
		p.printNotes(notes)
		return p.execPsql(c, cluster, request)
	}
	return p.showAddresses(c, cluster, request, notes)
}

func checkConnectFlags(c *cli.Context) error {
	_, isKnown := connstring.LookupDriver(c.String("driver"))
	switch output, names := c.String("output"), connstring.DriverNames(); {
	case c.NArg() > 0 && !c.Bool("exec"):
		return usagef("connect accepts arguments for psql only with --exec (pgrun connect --help)")
	case !slices.Contains([]string{"text", "json", "string"}, output):
		return usagef("--output %s: must be text, json or string", output)
	case c.IsSet("driver") && !isKnown:
		return usagef("there is no driver %q%s", c.String("driver"), spelling.DidYouMean(c.String("driver"), names))
	case c.Bool("exec") && slices.ContainsFunc([]string{"driver", "output", "ca-file"}, c.IsSet):
		return usagef("--exec starts psql and prints no settings: leave out --driver, --output and --ca-file")
	}
	return nil
}

func (p *program) showAddresses(c *cli.Context, cluster access.Cluster, request access.Request, notes []string) error {
	s := connstring.Screen{
		Cluster: cluster.Cluster, IsReplica: request.IsReplica, Application: cluster.Target(request),
		Password: cluster.LocatePassword(request.Role), ExecLine: execLine(c), Notes: notes,
	}
	request.IsPooled = true
	s.Pooled = cluster.Target(request)
	request.IsDirect = true
	s.Direct = cluster.Target(request)
	if path := c.String("ca-file"); path != "" && s.Direct.CAFile != "" {
		s.Application.CAFile, s.Direct.CAFile, s.Pooled.CAFile = path, path, path
	}
	if driver, isKnown := connstring.LookupDriver(c.String("driver")); isKnown {
		if err := s.ChooseDriver(driver); err != nil {
			return usagef("%v", err)
		}
	}
	if c.String("output") == "string" {
		p.printNotes(s.Notes)
		_, err := fmt.Fprintln(p.stdout, s.Settings())
		return err
	}
	if others := cluster.DescribeOtherLogins(request.Role); others != "" && !c.IsSet("role") {
		s.Notes = append(s.Notes, others)
	}
	s.Notes = append(s.Notes, listConnectNotes(cluster, request, s.Direct.CAFile)...)
	if c.String("output") == "json" {
		return s.WriteJSON(p.stdout)
	}
	_, err := fmt.Fprint(p.stdout, s.Text())
	return err
}

// printNotes is for output that has no room for them.
func (p *program) printNotes(notes []string) {
	for _, note := range notes {
		fmt.Fprintln(p.stderr, "note:", connstring.ReplaceUnprintable(note))
	}
}

func listConnectNotes(cluster access.Cluster, request access.Request, caFile string) (notes []string) {
	if cluster.IsRejectedByPooler(request) {
		notes = append(notes, "These strings bypass PgBouncer, which admits no superuser or replication role, and nobody "+
			"to the database postgres.")
	}
	if cluster.Apart {
		notes = append(notes, "The servers listen only on their own addresses, which are not in cluster.networks. Clients "+
			"need either a route to those addresses, or a balancer (a host in the group balancers) in both networks.")
	}
	const either = "Either cluster may be the one that accepts writes. Put both clusters' pki.ca_certificate into "
	switch files := cluster.CAFiles(); {
	case len(files) == 2:
		return append(notes, fmt.Sprintf("%s%s on each client: `cat %s %s > %s`", either, caFile,
			quote.ShellIfNeeded(files[0]), quote.ShellIfNeeded(files[1]), quote.ShellIfNeeded(caFile)))
	case cluster.Partner != "":
		return append(notes, either+caFile+" on each client.")
	case caFile != files[0]:
		return append(notes, "Copy the CA certificate "+files[0]+" to "+caFile+" on each client.")
	case caFile != "":
		return append(notes, "Copy the CA certificate "+caFile+" (pki.ca_certificate) to each client; --ca-file names "+
			"its path there.")
	}
	return notes
}

// execLine returns the current `pgrun connect` command line with --exec added.
func execLine(c *cli.Context) string {
	words := []string{"pgrun", "connect"}
	for _, path := range c.StringSlice("inventory") {
		words = append(words, "-i", quote.ShellIfNeeded(path))
	}
	words = append(words, vaultArgs(c)...)
	for _, flag := range []string{"cluster", "role", "database"} {
		if c.IsSet(flag) {
			words = append(words, "--"+flag, quote.ShellIfNeeded(c.String(flag)))
		}
	}
	if c.Bool("replica") {
		words = append(words, "--replica")
	}
	return strings.Join(append(words, "--exec"), " ")
}

func chooseCluster(clusters []control.Access, name string) (control.Access, error) {
	var names []string
	for _, a := range clusters {
		if a.Cluster == name || name == "" && (len(clusters) == 1 || len(clusters) == 2 && a.Partner != "") {
			return a, nil
		}
		names = append(names, a.Cluster)
	}
	if name == "" {
		return control.Access{}, usagef("which cluster? --cluster takes one of: %s", strings.Join(names, ", "))
	}
	return control.Access{}, usagef("the inventory has no cluster %q%s", name, spelling.DidYouMean(name, names))
}

// execPsql uses IP addresses, since the operator's machine may not have the clients' DNS.
func (p *program) execPsql(c *cli.Context, cluster access.Cluster, request access.Request) (err error) {
	if request.Role == pgusers.Superuser {
		if request.Password, err = cluster.ReadSuperuserPassword(c.Context); err != nil {
			return err
		}
	}
	request.ByIP = true
	pooled := cluster.Target(request)
	request.IsDirect = true
	target := cluster.Target(request)
	// A cluster that an earlier release has built, or a firewall, may offer only the pool.
	if pooled.PoolMode != connstring.NoPool && !isListening(c.Context, target) && isListening(c.Context, pooled) {
		fmt.Fprintf(p.stderr, "warning: the direct address %s cannot be reached, so psql connects through PgBouncer, "+
			"where a SET can reach other clients: run site.yml, or open that port in your firewall\n", target.HostList())
		target = pooled
	}
	return p.runPsql(c, target, request.Password, cluster.CACertificates())
}

func isListening(ctx context.Context, t connstring.Target) bool {
	dialer := net.Dialer{Timeout: 3 * time.Second}
	return slices.ContainsFunc(t.Hosts, func(h connstring.Host) bool {
		conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(h.Name, strconv.Itoa(h.Port)))
		if err != nil {
			return false
		}
		_ = conn.Close() // nothing was sent
		return true
	})
}

// runPsql starts psql. The password is passed in the environment, which only this user and root can read.
func (p *program) runPsql(c *cli.Context, t connstring.Target, password config.Secret, caCert string) error {
	if caCert != "" {
		dir, err := os.MkdirTemp("", "pgrun-")
		if err != nil {
			return fmt.Errorf("cannot create a directory for the CA certificate: %w", err)
		}
		defer os.RemoveAll(dir)
		t.CAFile = filepath.Join(dir, "ca.crt")
		if err := os.WriteFile(t.CAFile, []byte(caCert), 0o600); err != nil {
			return fmt.Errorf("cannot write the CA certificate: %w", err)
		}
	}
	command := exec.CommandContext(c.Context, "psql", append([]string{t.URI()}, c.Args().Slice()...)...)
	command.Stdin, command.Stdout, command.Stderr = os.Stdin, p.stdout, p.stderr
	// A rogue server could request the password in clear text. This setting makes libpq 16 and later refuse such a
	// request.
	command.Env = append(os.Environ(), "PGREQUIREAUTH=scram-sha-256")
	if password.IsSet() {
		command.Env = append(command.Env, "PGPASSWORD="+password.Reveal())
	}
	interrupts := make(chan os.Signal, 1) // leave ^C to psql, which cancels the query
	signal.Notify(interrupts, os.Interrupt)
	defer signal.Stop(interrupts)
	err := command.Run()
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit):
		return exitCode(exit.ExitCode())
	case errors.Is(err, exec.ErrNotFound):
		return usagef("psql is not installed here: install postgresql-client, or run pgrun connect without --exec")
	}
	return err
}
