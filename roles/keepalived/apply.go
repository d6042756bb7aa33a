package keepalived

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

//go:embed drop-in.conf
var dropInText string

// shield keeps keepalived from what it has no need of.
const shield = `ProtectSystem=full
ProtectHome=yes
PrivateTmp=yes
ProtectKernelModules=yes
ProtectControlGroups=yes
`

// Apply runs keepalived. HAProxy comes after it, because it may have to listen on an
// address that another balancer has.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	interfaces, err := virtual.Interfaces(ctx, t)
	if err != nil {
		return err
	}
	content, err := r.page(t.View, interfaces)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, r.wanted(t.View).Kernel(), modules.User{Name: virtual.Keepalived().User, System: true, Home: "/nonexistent", Shell: "/usr/sbin/nologin"}); err != nil {
		return err
	}
	return r.service(t.View).Apply(ctx, t,
		modules.Directory{Path: "/etc/keepalived", Attributes: modules.Root(0o755)},
		program.Install(),
		modules.File{Path: virtual.Keepalived().Check, Content: virtual.CheckText(), Attributes: modules.Root(0o755)},
		modules.Template{
			Path: virtual.Keepalived().Config, Text: configText, Data: content, Attributes: modules.Root(0o644),
			// Before version 2.2.8 it ends itself when it looks at the scripts, unless no
			// parent is in sight.
			Validate: []string{"unshare", "--pid", "--fork", "/usr/sbin/keepalived", "--config-test", "--use-file", "{}"},
		},
		heard(t.View),
	)
}

func (r *Role) service(*runner.View) service.Service {
	return service.Service{
		Title: "keepalived", Packages: packages(),
		Unit:    modules.Service{Name: virtual.Keepalived().Unit, Reload: []string{virtual.Keepalived().Config}},
		DropIn:  dropInText,
		Shield:  shield,
		Restart: virtual.Restart,
		Facts:   virtual.Facts,
		Well:    well,
		Rank:    virtual.Rank,
		Outage:  time.Second, // clients connect again at once
	}
}

// Actions are those of every service, and the checks before and after all balancers have
// applied their part.
func (r *Role) Actions() []runner.Action {
	actions := append(service.Actions(r.service),
		runner.Action{Name: "check", Unanimous: true, Do: r.check},
		runner.Action{Name: "verify", Do: virtual.Verify},
	)
	for i := range actions {
		if actions[i].Name == "restart" {
			actions[i].Alike = holder
		}
	}
	return actions
}

// well passes while clients reach a balancer by the addresses.
func well(ctx context.Context, o *runner.Observer) error {
	told, _ := virtual.Of(o.Host)
	if silent := told.Silent(ctx, o); silent != "" {
		return errors.New(silent)
	}
	return nil
}

// Installation returns keepalived's package, unless somebody else's service is there.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	return packages(), refuseForeign(ctx, o)
}

func packages() apt.Packages {
	return apt.Packages{Names: []string{"keepalived"}, Hold: true, Services: []string{"keepalived"}}
}

func refuseForeign(ctx context.Context, o *runner.Observer) error {
	return service.RefuseForeign(ctx, o, "keepalived", virtual.Keepalived().Config, configText)
}

// configured returns the configuration that is there, "" for none.
func configured(ctx context.Context, r modules.Reader) (string, error) {
	text, err := r.ReadFile(ctx, virtual.Keepalived().Config, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// hearing is how long the others may take to learn of a new balancer: they do so at the
// same time, and by a reload.
const hearing = 30 * time.Second

// heard waits, before keepalived starts, until the balancer that has the addresses tells
// this one so. Else both would have them: messages go only to the balancers that the
// sender knows, and a firewall may stop them.
func heard(v *runner.View) modules.Module {
	told, _ := virtual.Of(v.Host)
	return modules.Func{Name: "messages of the other balancers",
		Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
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
						return modules.Hint(fmt.Errorf("another balancer has %s and does not tell %s, which would take it too", told,
							v.Host.Name),
							"run site.yml on all balancers, without --limit; if they have had it, let VRRP (IP protocol 112) through "+
								"between them")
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
	return map[string]string{"the balancer with " + told.String() + " (where several are named, " +
		"something stops VRRP, IP protocol 112, between them)": o.Host.Name}, nil
}

// formerPeer matches a balancer in the configuration that is there.
var formerPeer = regexp.MustCompile(`(?m)^ +(\S+) min_ttl 255$`)

// check is the action check: it refuses addresses that this host could not have, or that
// another machine has, before any host is changed. It also refuses to forget a balancer that
// still serves: without the others' messages it would take the addresses too.
func (r *Role) check(ctx context.Context, t *runner.Target) error {
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	interfaces, err := virtual.Interfaces(ctx, t)
	if err != nil {
		return err
	}
	if _, err := r.page(t.View, interfaces); err != nil {
		return err
	}
	known, err := configured(ctx, t)
	if err != nil {
		return err
	}
	var former []netip.Addr
	for _, found := range formerPeer.FindAllStringSubmatch(known, -1) {
		if address, err := netip.ParseAddr(found[1]); err == nil {
			former = append(former, address)
		}
	}
	if err := virtual.RefuseFormer(ctx, t, former, Name); err != nil {
		return err
	}
	return r.wanted(t.View).RefuseTaken(ctx, t, interfaces,
		func(a netip.Addr) bool { return strings.Contains(known, " "+a.String()+" dev ") })
}
