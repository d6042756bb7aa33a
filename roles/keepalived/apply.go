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

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/packaged"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

//go:embed drop-in.conf
var dropInText string

// unitHardening holds the systemd sandboxing options.
const unitHardening = `ProtectSystem=full
ProtectHome=yes
PrivateTmp=yes
ProtectKernelModules=yes
ProtectControlGroups=yes
`

// Apply runs keepalived. This role is applied before haproxy, because HAProxy may have to bind an address that another
// balancer holds.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	interfaces, err := virtual.Interfaces(ctx, t)
	if err != nil {
		return err
	}
	content, err := r.buildTemplateData(t.View, interfaces)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, r.addressSpec(t.View).Kernel(), modules.User{Name: virtual.Keepalived().User, System: true,
		Home: "/nonexistent", Shell: "/usr/sbin/nologin"}); err != nil {
		return err
	}
	if err := r.addressSpec(t.View).ConfigureNetworkd(ctx, t); err != nil {
		return err
	}
	return r.serviceSpec(t.View).Apply(ctx, t,
		modules.Directory{Path: "/etc/keepalived", Attributes: modules.Root(0o755)},
		program.Install(),
		modules.File{Path: virtual.Keepalived().Check, Content: virtual.CheckText(), Attributes: modules.Root(0o755)},
		modules.Template{
			Path: virtual.Keepalived().Config, Text: configText, Data: content, Attributes: modules.Root(0o644),
			// Run the check in its own PID namespace: before version 2.2.8, keepalived kills itself while checking the scripts
			// if it can see its parent process.
			Validate: []string{"unshare", "--pid", "--fork", "/usr/sbin/keepalived", "--config-test", "--use-file", "{}"},
		},
		awaitAdvertStep(t.View),
	)
}

func (r *Role) serviceSpec(v *runner.View) service.Service {
	return service.Service{
		Title: "keepalived", Packages: aptPackages(),
		Unit:    modules.Service{Name: virtual.Keepalived().Unit, Reload: []string{virtual.Keepalived().Config}},
		Proof:   &reload.Proof{Query: queryReload},
		DropIn:  dropInText,
		Shield:  unitHardening,
		Restart: virtual.Restart,
		Facts:   virtual.Facts,
		Fault:   virtual.Fault(v),
		Well:    checkHealthy,
		Rank:    virtual.Rank,
		Outage:  predictOutage(v),
	}
}

// predictOutage returns how long the virtual IPs are unreachable during a restart.
func predictOutage(v *runner.View) time.Duration {
	if len(virtual.Others(v)) > 0 {
		return time.Second // another balancer takes them first, and clients reconnect at once
	}
	// keepalived starts as a backup. It waits for its check to pass twice, and for three missing advertisements.
	return 5 * time.Second
}

// Actions returns the common service actions, and the checks that run before and after the role is applied to all
// balancers.
func (r *Role) Actions() []runner.Action {
	actions := append(observe.WithStatus(service.Actions(r.serviceSpec), virtual.Observe), r.startableAction(),
		runner.Action{Name: "check", Unanimous: true, Do: r.checkAddresses},
		runner.Action{Name: "verify", Do: virtual.Verify},
	)
	for i := range actions {
		if actions[i].Name == "restart" {
			actions[i].Alike = holderClaim
		}
	}
	return actions
}

// checkHealthy returns nil if clients can reach a balancer through the virtual IPs.
func checkHealthy(ctx context.Context, o *runner.Observer) error {
	published, _ := virtual.Of(o.Host)
	if silent := published.Silent(ctx, o); silent != "" {
		return observe.Hint(virtual.Fault(o.View), errors.New(silent),
			advice.Run("site.yml").Say("; if the fault remains, check the network between the balancers"))
	}
	return nil
}

// Installation returns keepalived's package. It fails if the host has a keepalived that pgrun did not set up.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	return tools.AddNftables(aptPackages(), len(virtual.Others(o.View)) > 0), refuseForeign(ctx, o)
}

func aptPackages() apt.Packages {
	return apt.Packages{Names: []string{"keepalived"}, Hold: true, Services: []string{"keepalived"}}
}

func refuseForeign(ctx context.Context, o *runner.Observer) error {
	return packaged.RefuseForeign(ctx, o, "keepalived", virtual.Keepalived().Config, configText)
}

// readConfig returns the configuration on the host, or "" if there is none.
func readConfig(ctx context.Context, r modules.Reader) (string, error) {
	text, err := r.ReadFile(ctx, virtual.Keepalived().Config, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// advertTimeout is how long the other balancers may take to learn of a new one. They are reloaded concurrently, in the
// same run.
const advertTimeout = 30 * time.Second

// awaitAdvertStep waits, before keepalived starts, for a VRRP advertisement from the balancer that holds the virtual
// IPs. If none arrived, this host would take the addresses too. That can happen if the sender does not list this host
// as a peer yet, or if a firewall blocks VRRP.
//
// Bounded: by VRRP's interval.
func awaitAdvertStep(v *runner.View) modules.Module {
	published, _ := virtual.Of(v.Host)
	return modules.Func{Name: "messages of the other balancers",
		Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
			unit, err := r.Unit(ctx, virtual.Keepalived().Unit)
			if err != nil || unit.Running() || len(virtual.Others(v)) == 0 || !published.Serves(ctx, r, published.Addresses[0]) {
				return nil, err
			}
			version := "4"
			if v.Host.Address.Is6() {
				version = "6"
			}
			argv := program.Argv(balancer.Hear(), strconv.Itoa(int(advertTimeout.Seconds())), version)
			for _, p := range virtual.Others(v) {
				argv = append(argv, p.Address.Unmap().String())
			}
			return &modules.Change{
				Label:   modules.VerbWait.Of("for VRRP advertisements from the balancer that has " + published.String()),
				Summary: "another balancer has " + published.String(), Waits: true, Deadline: advertTimeout + 20*time.Second,
				Apply: func(ctx context.Context, h modules.Host) error {
					_, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: advertTimeout + 10*time.Second})
					if exit := (*modules.ExitError)(nil); errors.As(err, &exit) && exit.Code == balancer.Silence {
						return modules.Hint(fmt.Errorf("another balancer has %s, but its VRRP advertisements do not reach %s, "+
							"so that host would take the address too", published,
							v.Host.Name),
							"run site.yml on all balancers, without --limit; if you already have, let VRRP (IP protocol 112) through "+
								"between them")
					}
					return err
				},
			}, nil
		}}
}

// holderClaim returns an entry that names this host if the host holds the virtual IPs. The runner compares the entries
// of all balancers, and fails if they name more than one holder.
func holderClaim(ctx context.Context, o *runner.Observer) (map[string]string, error) {
	published, _ := virtual.Of(o.Host)
	holds, err := published.Holds(ctx, o)
	if err != nil || !holds {
		return nil, err
	}
	return map[string]string{"the balancer with " + published.String() +
		" (where several are named, something blocks VRRP, IP protocol 112, between them)": o.Host.Name}, nil
}

// formerPeer matches a peer in the configuration on the host.
var formerPeer = regexp.MustCompile(`(?m)^ +(\S+) min_ttl 255$`)

// checkAddresses verifies, before any host is changed, that this host can hold the virtual IPs without a conflict.
func (r *Role) checkAddresses(ctx context.Context, t *runner.Target) error {
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	interfaces, err := virtual.Interfaces(ctx, t)
	if err != nil {
		return err
	}
	if _, err := r.buildTemplateData(t.View, interfaces); err != nil {
		return err
	}
	known, err := readConfig(ctx, t)
	if err != nil {
		return err
	}
	var former []netip.Addr
	for _, found := range formerPeer.FindAllStringSubmatch(known, -1) {
		if address, err := netip.ParseAddr(found[1]); err == nil {
			former = append(former, address)
		}
	}
	// A running balancer that is dropped from the peer list would get no advertisements, and take the addresses too.
	if err := virtual.RefuseFormer(ctx, t, former, Name); err != nil {
		return err
	}
	return r.addressSpec(t.View).RefuseTaken(ctx, t, interfaces,
		func(a netip.Addr) bool { return strings.Contains(known, " "+a.String()+" dev ") })
}

// Evacuation moves the virtual IPs to another balancer before a reboot.
func (*Role) Evacuation() runner.Evacuation {
	return runner.Evacuation{Rank: virtual.Rank, Gate: checkHealthy, Do: virtual.Evacuate}
}
