// Command provision is the run without pgrun's command line of LIBRARY.md: provision PLAYBOOK INVENTORY.
package main

import (
	"context"
	"io"
	"log"
	"os"
	"os/signal"

	"github.com/pgrun/pgrun/command"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/docs/library/valkey"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/control"
	"github.com/pgrun/pgrun/runner/ssh"
	"github.com/pgrun/pgrun/runner/worker"
)

func main() {
	options := control.Options{Registry: append(roles.Registry(), valkey.Entry())}
	options.Self = worker.Hook(options.Registry) // before the program looks at its arguments
	if len(os.Args) != 3 {
		log.Fatal("usage: provision PLAYBOOK INVENTORY")
	}
	os.Exit(provision(options, os.Args[1], os.Args[2], os.Stdout))
}

func provision(options control.Options, playbook, hosts string, out io.Writer) (exitCode int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	dialer := ssh.NewDialer(ssh.Options{Forks: 50})
	defer dialer.Close()

	options.Problems = &config.Problems{} // collects the errors of all files
	options.Inventory = inventory.LoadWith(ctx, inventory.Options{
		Paths: []string{hosts}, Vault: config.VaultWith(os.Getenv("VAULT_PASSWORD")),
	}, options.Problems)
	options.Playbook = playbooks.Load(playbook, options.Inventory.Files, options.Problems)
	options.Transport = control.Remote{Self: options.Self, Dialer: dialer}
	options.Patience = control.PatiencePushed
	return command.Run(ctx, options, out, out)
}
