package pacemaker

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// checkRemovable refuses to remove a balancer whose vote the others need. It counts until site.yml has run without it.
func checkRemovable(ctx context.Context, t *runner.Target) error {
	if t.Host.Name != removevars.Departing(t.Observer) || t.Tagged {
		return nil
	}
	unit, err := t.Unit(ctx, virtual.Pacemaker().Unit)
	if err != nil || !unit.Running() {
		return err
	}
	all := t.Size("balancers")
	if all <= minBalancers {
		return runner.Refusing("Pacemaker needs %d balancers without %s", minBalancers, t.Host.Name).
			Next("add its successor to the inventory, and run `pgrun site.yml`")
	}
	now, err := queryState(ctx, t)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(now.onlineNodes(), func(name string) bool { return name == t.Host.Name })
	if len(others) > all/2 {
		return nil
	}
	return runner.Refusing("without %s the balancers have no majority, so none would hold the virtual IPs", t.Host.Name).
		Because("%d others of %d are online (%s)", len(others), all, strings.Join(others, ", ")).
		Next("take the balancers that were removed out of the inventory, and run `pgrun site.yml`")
}

// forgetFormerNodes deletes the nodes that have left the inventory. After a restart of all balancers, Pacemaker would
// try to fence them, and start no resource meanwhile.
func forgetFormerNodes(v *runner.View) modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		now, err := queryState(ctx, r)
		var former []string
		for _, n := range now.Nodes {
			if !n.Online && !v.Has("balancers", n.Name) {
				former = append(former, n.Name)
			}
		}
		if online := now.onlineNodes(); len(former) == 0 || len(online) == 0 || online[0] != v.Host.Name {
			return nil, err
		}
		return &modules.Change{
			Label:   modules.VerbRemove.Of(strings.Join(former, ", ") + " from Pacemaker's nodes"),
			Summary: "no longer a balancer",
			Apply: func(ctx context.Context, h modules.Host) error {
				for _, name := range former {
					argv := []string{"crm_node", "--force", "--remove=" + name}
					if _, err := h.Exec(ctx, modules.Command{Argv: argv}); err != nil {
						return err
					}
				}
				return nil
			},
		}, nil
	}
	return modules.Func{Name: "nodes of the cluster", Find: find}
}
