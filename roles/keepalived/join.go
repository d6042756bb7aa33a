package keepalived

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/verbs/balancer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

// hearing is how long the others may take to learn of a new balancer: they do so at the
// same time, and by a reload.
const hearing = 30 * time.Second

// heard waits, before keepalived starts, until the balancer that has the addresses tells
// this one so. Else both would have them: messages go only to the balancers that the
// sender knows, and a firewall may stop them.
func heard(v *runner.View) modules.Module {
	told, _ := virtual.Of(v.Host)
	return modules.Func{Name: "messages of the other balancers", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		unit, err := r.Unit(ctx, virtual.Keepalived().Unit)
		if err != nil || unit.Running() || len(virtual.Others(v)) == 0 || !told.Serves(ctx, r, told.Addresses[0]) {
			return nil, err
		}
		version := "4"
		if v.Host.Address.Is6() {
			version = "6"
		}
		argv := program.Argv(balancer.Hear(), strconv.Itoa(int(hearing.Seconds())), version)
		for _, p := range virtual.Others(v) {
			argv = append(argv, p.Address.Unmap().String())
		}
		return &modules.Change{
			Summary: "another balancer has " + told.String(), Waits: true, Deadline: hearing + 20*time.Second,
			Apply: func(ctx context.Context, h modules.Host) error {
				_, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: hearing + 10*time.Second})
				if exit := (*modules.ExitError)(nil); errors.As(err, &exit) && exit.Code == balancer.Silence {
					return modules.Hint(fmt.Errorf("another balancer has %s and does not tell %s, which would take it too", told, v.Host.Name),
						"run site.yml on all balancers, without --limit; if they have had it, let VRRP (IP protocol 112) through between them")
				}
				return err
			},
		}, nil
	}}
}

// holder is what the balancers compare: only one may say that it has the addresses.
func holder(ctx context.Context, o *runner.Observer) (map[string]string, error) {
	told, _ := virtual.Of(o.Host)
	holds, err := told.Holds(ctx, o)
	if err != nil || !holds {
		return nil, err
	}
	return map[string]string{"the balancer with " + told.String() + " (where several are named, something stops VRRP, IP protocol 112, between them)": o.Host.Name}, nil
}
