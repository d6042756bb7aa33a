package main_test

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
	"github.com/pgrun/pgrun/runner/ssh"
	"github.com/pgrun/pgrun/runner/worker"
)

// Greeting is a custom role. The struct is the inventory section `greeting`.
type Greeting struct {
	// Text is shown at every login.
	Text string `yaml:"text"`
}

// Validate has no access to hosts. Its problems are reported with their position in the file.
func (g *Greeting) Validate(v *runner.View) {
	if g.Text == "" {
		v.Problem("text", "is empty: say something, or leave the role out")
	}
}

// Apply runs on the host.
func (g *Greeting) Apply(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.File{
		Path:    "/etc/motd",
		Content: fmt.Sprintf("%s\nThis is %s, one of %d databases.\n", g.Text, t.Host.Name, len(t.Group("postgres"))),

		Attributes: modules.Root(0o644),
	})
}

// This example adds a custom role to pgrun's built-in roles. main starts with worker.Hook, because the same program
// runs as the worker on the hosts. To get pgrun's full command line instead, main needs only one more line:
//
//	os.Exit(command.Main(self, registry, os.Args))
//
// The role has no group, so site.yml runs it only if the inventory has the section `greeting`.
func Example() {
	registry := append(roles.Registry(), runner.Entry{
		Name: "greeting",
		New:  func() runner.Role { return &Greeting{Text: "Welcome."} },
	})
	self := worker.Hook(registry)

	problems := &config.Problems{}
	hosts := inventory.Load([]string{"testdata/example/inventory.yml"}, nil, problems)
	book := playbooks.Load("testdata/example/greet.yml", hosts.Files, problems)
	plan, err := control.Prepare(context.Background(), control.Options{
		Self: self, Registry: registry, Inventory: hosts, Playbook: book, Problems: problems,
		Patience:  control.PatiencePushed,
		Transport: control.Remote{Self: self, Dialer: ssh.NewDialer(ssh.Options{Forks: 50})},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, planned := range plan.Plays {
		fmt.Println(planned.Play.Name, planned.Hosts)
	}
	// Now control.Run(ctx, plan, control.Operator{Report: show}) connects to the
	// hosts and carries it out.

	// Output: greetings [db1 db2]
}
