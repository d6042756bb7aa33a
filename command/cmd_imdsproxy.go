package command

import (
	"fmt"
	"net"
	"os"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/hostcmd/imdsproxy"
)

// imdsCommand returns the subcommand that runs the proxy for the EC2 instance metadata service. systemd starts it by
// socket activation, with the arguments ROLE and CACHE.
func (p *program) imdsCommand() *cli.Command {
	return &cli.Command{Name: imdsproxy.Verb, Hidden: true, Action: p.serveIMDS}
}

func (p *program) serveIMDS(c *cli.Context) error {
	if c.NArg() != 2 || os.Getenv("LISTEN_FDS") != "1" {
		return usagef("pgrun %s is started by systemd, not by hand, on hosts that set imds.user_role", imdsproxy.Verb)
	}
	const firstPassed = 3 // sd_listen_fds(3)
	listener, err := net.FileListener(os.NewFile(firstPassed, "socket"))
	if err != nil {
		return fmt.Errorf("cannot get the socket from systemd: %w", err)
	}
	session, err := aws.Open(c.Context, aws.Options{})
	if err != nil {
		return err
	}
	proxy := imdsproxy.Proxy{Role: c.Args().Get(0), Cache: c.Args().Get(1), Assume: session.AssumeHere, Log: p.stderr}
	return proxy.Serve(listener, imdsproxy.Idle)
}
