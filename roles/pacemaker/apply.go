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

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

const (
	corosync   = "corosync.service"
	configPath = "/etc/corosync/corosync.conf"
	keyPath    = "/etc/corosync/authkey"
)

//go:embed drop-in.conf
var dropInText string

// Apply makes the host a member of the balancers' cluster. The cluster gets its resources
// later, when all balancers and their HAProxy are there: see load.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	key, err := r.key(t.View)
	if err != nil {
		return err
	}
	t.Hide(key)
	mover := virtual.Pacemaker()
	// Running members read their files when all have them: see load.
	s := r.service(t.View)
	s.Unit.Reload = nil
	if err := t.Ensure(ctx, r.wanted(t.View).Kernel()); err != nil {
		return err
	}
	if err := s.Apply(ctx, t,
		modules.Directory{Path: "/etc/corosync", Attributes: modules.Root(0o755)},
		modules.File{Path: keyPath, Content: key, Attributes: modules.Root(0o400)},
		modules.Template{
			Path: configPath, Text: configText, Data: render(t.View), Attributes: modules.Root(0o644),
			Validate: []string{"/usr/sbin/corosync", "-t", "-c", "{}"},
		},
		program.Install(),
		modules.File{Path: mover.Check, Content: virtual.CheckText(), Attributes: modules.Root(0o755)},
		modules.Directory{Path: "/usr/lib/ocf/resource.d/pgrun", Attributes: modules.Root(0o755)},
		modules.File{Path: mover.Config, Content: agent(t.View), Attributes: modules.Root(0o755)},
	); err != nil {
		return err
	}
	steps := []modules.Module{modules.Service{Name: mover.Unit}}
	for _, name := range unneeded() {
		steps = append(steps, modules.Service{Name: name + ".service", Stopped: true, Disabled: true})
	}
	return t.Ensure(ctx, steps...)
}

// service describes corosync. Its restart restarts pacemaker too, which needs it.
func (r *Role) service(*runner.View) service.Service {
	return service.Service{
		Title: "Pacemaker", PackagesOn: r.packages,
		Unit:    modules.Service{Name: corosync, Reload: []string{configPath, keyPath}, Restart: []string{"/var/lib/dpkg/info/corosync.md5sums"}},
		DropIn:  dropInText,
		Restart: virtual.Restart,
		Facts:   facts,
		Well:    well,
		Rank:    virtual.Rank,
		Outage:  5 * time.Second, // clients connect again when another balancer has the addresses
	}
}

// Actions are those of every service, and what needs all balancers.
func (r *Role) Actions() []runner.Action {
	return append(service.Actions(r.service),
		runner.Action{Name: "check", Unanimous: true, Do: r.check},
		runner.Action{Name: "verify", Do: r.load},
	)
}

// Installation returns the packages, unless somebody else's cluster is there.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	return r.packages(o.Facts), refuseForeign(ctx, o)
}

func (r *Role) packages(facts runner.Facts) apt.Packages {
	agents, fences := "resource-agents", []string{"fence-agents"}
	if facts.OS == "ubuntu" { // which has split both; IPaddr2 is among the base agents
		agents, fences = "resource-agents-base", []string{"fence-agents-base", "fence-agents-extra"}
	}
	names := []string{"pacemaker", "corosync", "pacemaker-cli-utils", agents, "pcs"}
	if r.Fencing.Agent != "" {
		names = append(names, fences...)
	}
	return apt.Packages{Names: names, Hold: true, Services: append([]string{"corosync", "pacemaker"}, unneeded()...)}
}

// claimed are the packages of every system, since claims do not know the host's.
func (r *Role) claimed() []string {
	names := r.packages(runner.Facts{OS: "debian"}).Names
	for _, name := range r.packages(runner.Facts{OS: "ubuntu"}).Names {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// unneeded are services that come with the packages: pcsd lets other hosts change the
// cluster, and logd keeps a log beside the system's.
func unneeded() []string { return []string{"pcsd", "pcsd-ruby", "logd"} }

func refuseForeign(ctx context.Context, o *runner.Observer) error {
	return service.RefuseForeign(ctx, o, "corosync", configPath, configText)
}

// formerNode matches a balancer in the configuration that is there.
var formerNode = regexp.MustCompile(`(?m)^ +ring0_addr: (\S+)$`)

// check is the action check: it refuses addresses that this host could not have, or that
// another machine has, before any host is changed. It also refuses to forget a balancer that
// still serves, since the others would take it for a lost one.
func (r *Role) check(ctx context.Context, t *runner.Target) error {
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
	if err := virtual.RefuseFormer(ctx, t, former, "pacemaker corosync"); err != nil {
		return err
	}
	now, err := configuration(ctx, t)
	return r.wanted(t.View).RefuseTaken(ctx, t, interfaces, func(a netip.Addr) bool { return err == nil && now.moves(a) })
}

// refuseAnotherKey refuses to change the key on some balancers only: the others could no
// longer read their messages, take them for lost, and switch them off.
func (r *Role) refuseAnotherKey(ctx context.Context, o *runner.Observer) error {
	missing := o.Unreached(o.Group("balancers"))
	now, err := o.ReadFile(ctx, keyPath, modules.MaxFile)
	if len(missing) == 0 || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if wanted, err := r.key(o.View); err != nil || wanted == string(now) {
		return err
	}
	return runner.Refusing("pacemaker.secret has changed, and this run does not reach %s", strings.Join(missing, ", ")).
		Because("balancers with different secrets take each other for lost").Next("run site.yml on all balancers at once")
}

// reread has corosync read its files again, if they have changed. It reads them on all
// balancers at once, so all must have the same.
func (r *Role) reread(ctx context.Context, t *runner.Target) error {
	unit := r.service(t.View).Unit
	due, err := unit.Check(ctx, t)
	if err != nil || due == nil {
		return err
	}
	if missing := t.Unreached(t.Group("balancers")); len(missing) > 0 {
		return runner.Refusing("corosync keeps its former settings, since this run does not reach %s",
			strings.Join(missing, ", ")).
			Because("balancers with different ones take each other for lost").Next("run site.yml on all balancers at once")
	}
	return t.Ensure(ctx, unit)
}
