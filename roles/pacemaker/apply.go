package pacemaker

import (
	"context"
	_ "embed"
	"errors"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/packaged"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

const (
	corosync   = "corosync.service"
	configPath = "/etc/corosync/corosync.conf"
	keyPath    = "/etc/corosync/authkey"
)

//go:embed drop-in.conf
var dropInText string

// Apply makes the host a member of the balancers' Pacemaker cluster. The resources are configured later, once all
// balancers and their HAProxy are set up: see loadResources.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	key, err := r.deriveAuthkey(t.View)
	if err != nil {
		return err
	}
	t.Hide(key)
	mover := virtual.Pacemaker()
	// Do not reload corosync here. loadResources reloads it once all members have the new files.
	s := r.serviceSpec(t.View)
	s.Unit.Reload = nil
	if err := t.Ensure(ctx, r.addressSpec(t.View).Kernel()); err != nil {
		return err
	}
	if err := r.addressSpec(t.View).ConfigureNetworkd(ctx, t); err != nil {
		return err
	}
	if err := s.Apply(ctx, t,
		modules.Directory{Path: "/etc/corosync", Attributes: modules.Root(0o755)},
		modules.File{Path: keyPath, Content: key, Attributes: modules.Root(0o400)},
		modules.Template{
			Path: configPath, Text: configText, Data: buildTemplateData(t.View), Attributes: modules.Root(0o644),
			Validate: []string{"/usr/sbin/corosync", "-t", "-c", "{}"},
		},
		program.Install(),
		modules.File{Path: mover.Check, Content: virtual.CheckText(), Attributes: modules.Root(0o755)},
		modules.Directory{Path: "/usr/lib/ocf/resource.d/pgrun", Attributes: modules.Root(0o755)},
		modules.File{Path: mover.Config, Content: agentScript(t.View), Attributes: modules.Root(0o755)},
	); err != nil {
		return err
	}
	steps := []modules.Module{modules.Service{Name: mover.Unit}}
	for _, name := range unneededServices() {
		steps = append(steps, modules.Service{Name: name + ".service", Stopped: true, Disabled: true})
	}
	return t.Ensure(ctx, steps...)
}

// serviceSpec describes corosync. Restarting it also restarts pacemaker, which depends on it.
func (r *Role) serviceSpec(v *runner.View) service.Service {
	return service.Service{
		Title: "Pacemaker", PackagesOn: r.aptPackages,
		Unit:    modules.Service{Name: corosync, Reload: []string{configPath, keyPath}, Restart: []string{"/var/lib/dpkg/info/corosync.md5sums"}},
		DropIn:  dropInText,
		Restart: virtual.Restart,
		Facts:   statusFacts,
		Fault:   virtual.Fault(v),
		Well:    checkHealthy,
		Rank:    virtual.Rank,
		Outage:  5 * time.Second, // clients reconnect once another balancer holds the addresses
	}
}

// Actions returns the common service actions, and those that need all balancers.
func (r *Role) Actions() []runner.Action {
	return append(observe.WithStatus(service.Actions(r.serviceSpec), virtual.Observe), r.startableAction(),
		runner.Action{Name: "check", Unanimous: true, Do: r.checkAddresses},
		runner.Action{Name: "verify", Do: r.loadResources},
		runner.Action{Name: "removable", Takes: naming.Departs(), Unanimous: true, Do: checkRemovable},
	)
}

// Installation returns the packages. It fails if the host has a Pacemaker cluster that pgrun did not set up.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	return tools.AddNftables(r.aptPackages(o.Facts), len(virtual.Others(o.View)) > 0), refuseForeign(ctx, o)
}

func (r *Role) aptPackages(facts runner.Facts) apt.Packages {
	agents, fences := "resource-agents", []string{"fence-agents"}
	if facts.OS == "ubuntu" { // Ubuntu splits both packages; IPaddr2 is among the base agents
		agents, fences = "resource-agents-base", []string{"fence-agents-base", "fence-agents-extra"}
	}
	names := []string{"pacemaker", "corosync", "pacemaker-cli-utils", agents, "pcs"}
	if r.Fencing.Agent != "" {
		names = append(names, fences...)
	}
	return apt.Packages{Names: names, Hold: true, Services: append([]string{"corosync", "pacemaker"},
		unneededServices()...)}
}

// claimedPackages returns the packages of all distributions together, because [Role.Claims] runs before the host's
// distribution is known.
func (r *Role) claimedPackages() []string {
	names := r.aptPackages(runner.Facts{OS: "debian"}).Names
	for _, name := range r.aptPackages(runner.Facts{OS: "ubuntu"}).Names {
		names = lists.AppendNew(names, name)
	}
	return names
}

// unneededServices returns packaged services that must stay off: pcsd lets other hosts change the cluster, and logd
// keeps a separate log.
func unneededServices() []string { return []string{"pcsd", "pcsd-ruby", "logd"} }

func refuseForeign(ctx context.Context, o *runner.Observer) error {
	return packaged.RefuseForeign(ctx, o, "corosync", configPath, configText)
}

// formerNode matches a node in the configuration on the host.
var formerNode = regexp.MustCompile(`(?m)^ +ring0_addr: (\S+)$`)

// checkAddresses verifies, before any host is changed, that this host can hold the virtual IPs without a conflict.
func (r *Role) checkAddresses(ctx context.Context, t *runner.Target) error {
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	if err := r.refuseAnotherKey(ctx, t.Observer); err != nil {
		return err
	}
	interfaces, err := virtual.Interfaces(ctx, t)
	if err != nil {
		return err
	}
	text, err := t.ReadFile(ctx, configPath, modules.MaxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var former []netip.Addr
	for _, found := range formerNode.FindAllStringSubmatch(string(text), -1) {
		if address, err := netip.ParseAddr(found[1]); err == nil && !address.IsLoopback() {
			former = append(former, address)
		}
	}
	// If a running balancer were dropped from the configuration, the other balancers would consider it lost.
	if err := virtual.RefuseFormer(ctx, t, former, "pacemaker corosync"); err != nil {
		return err
	}
	now, err := queryCIB(ctx, t)
	return r.addressSpec(t.View).RefuseTaken(ctx, t, interfaces, func(a netip.Addr) bool {
		return err == nil &&
			now.managesAddress(a)
	})
}

// refuseAnotherKey refuses to change corosync's authkey on only some balancers. Balancers with different keys cannot
// read each other's messages, so they would consider each other lost and start fencing.
func (r *Role) refuseAnotherKey(ctx context.Context, o *runner.Observer) error {
	missing := o.Unreached(o.Group("balancers"))
	now, err := o.ReadFile(ctx, keyPath, modules.MaxFile)
	if len(missing) == 0 || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if wanted, err := r.deriveAuthkey(o.View); err != nil || wanted == string(now) {
		return err
	}
	return runner.Refusing("pacemaker.secret has changed, but this run does not reach %s", strings.Join(missing, ", ")).
		Because("balancers with different secrets consider each other lost").Next("run site.yml on all balancers at once")
}

// reloadCorosync reloads corosync if its files have changed. The reload applies to all balancers at once, so all must
// have the same files.
func (r *Role) reloadCorosync(ctx context.Context, t *runner.Target) error {
	unit := r.serviceSpec(t.View).Unit
	due, err := unit.Check(ctx, t)
	if err != nil || due == nil {
		return err
	}
	if missing := t.Unreached(t.Group("balancers")); len(missing) > 0 {
		return runner.Refusing("corosync keeps its former settings, since this run does not reach %s",
			strings.Join(missing, ", ")).
			Because("balancers with different settings consider each other lost").Next("run site.yml on all balancers at once")
	}
	return t.Ensure(ctx, unit)
}

// Evacuation moves the virtual IPs to another balancer before a reboot.
func (*Role) Evacuation() runner.Evacuation {
	return runner.Evacuation{Rank: virtual.Rank, Gate: checkHealthy, Do: virtual.Evacuate}
}

// BundleNeeds leaves it to the sources which of the distributions' names for the agents a bundle has.
func (r *Role) BundleNeeds(*runner.View) modules.PackageNeeds {
	common := r.aptPackages(runner.Facts{OS: "debian"}).Names
	return modules.PackageNeeds{Optional: slices.DeleteFunc(r.claimedPackages(), func(name string) bool {
		return slices.Contains(common, name) && slices.Contains(r.aptPackages(runner.Facts{OS: "ubuntu"}).Names, name)
	})}
}
