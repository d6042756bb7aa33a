package haproxy

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

const (
	unit      = "haproxy.service"
	binary    = "/usr/sbin/haproxy"
	saveState = "/etc/haproxy/save-state" // keeps what is known of the servers over a reload
)

//go:embed drop-in.conf
var dropInText string

// shield keeps HAProxy from what it has no need of.
const shield = `ProtectSystem=full
ProtectHome=yes
PrivateTmp=yes
ProtectKernelTunables=yes
ProtectKernelModules=yes
ProtectControlGroups=yes
`

// Apply installs and configures HAProxy and waits until the writes port leads
// to one server.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	content, err := r.page(t.View)
	if err != nil {
		return err
	}
	if err := content.answerFormer(ctx, t); err != nil {
		return err
	}
	config := modules.Template{
		Path:       configPath,
		Text:       configText,
		Data:       content,
		Attributes: modules.Attributes{Owner: "root", Group: "haproxy", Mode: 0o640},
		Validate:   []string{binary, "-c", "-f", "{}"},
	}
	if err := prepare(ctx, t, config); err != nil {
		return err
	}
	s := r.service(t.View)
	script := program.Script(balancer.SaveState(), `"$@"`)
	saver := modules.File{Path: saveState, Content: script, Attributes: modules.Root(0o755)}
	if err := s.Apply(ctx, t, program.Install(), saver, config, r.reopen(s, content)); err != nil {
		return err
	}
	if err := t.Ensure(ctx, r.open(content)); err != nil {
		return err
	}
	if err := s.RunInstalled(ctx, t); err != nil {
		return err
	}
	if err := r.ensureEndpoints(ctx, t); err != nil {
		return err
	}
	return r.awaitPrimary(ctx, t)
}

// awaitPrimary waits until the writes port leads to one server, unless no member is left that could become one.
func (r *Role) awaitPrimary(ctx context.Context, t *runner.Target) error {
	members := t.Group("postgres")
	if len(members) == 0 {
		t.Skip(ctx, oneWriter, "no host in the group postgres")
		return nil
	}
	met := func(ctx context.Context, o modules.Reader) (string, error) {
		if t.AllLeft(members) { // their errors tell what to do, and one more here would hide them
			return "", nil
		}
		return r.withoutWriter(ctx, o, t.View)
	}
	if !t.AllLeft(members) {
		if err := t.Ensure(ctx, modules.Until{Name: oneWriter, Met: met}); err != nil {
			return err
		}
	}
	if t.AllLeft(members) {
		t.Skip(ctx, oneWriter, "all hosts of the group postgres have left the run")
		return nil
	}
	r.warnOfAside(ctx, t)
	return r.updateEndpoints(ctx, t, false)
}

// prepare makes what HAProxy needs to know the servers by, and looks whether they are
// where a new configuration leads to.
func prepare(ctx context.Context, t *runner.Target, config modules.Template) error {
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	if change, err := config.Check(ctx, t); err != nil || change == nil {
		return nil // the step itself reports an error
	}
	return listens(ctx, t)
}

// answerFormer goes on to answer a service that moves an address which the inventory no
// longer has. Without an answer it would give the address up, and the clients who use it
// would lose it.
func (p *page) answerFormer(ctx context.Context, t *runner.Target) error {
	if p.Health != "" {
		return nil
	}
	former, err := virtual.Former(ctx, t)
	if err != nil || former == nil {
		return err
	}
	p.Health, p.HealthUser = virtual.Socket, former.User
	t.Warn("%s still runs on %s, with an address that the inventory no longer has: write it into %[1]s.virtual_ips again, "+
		"or, when no client uses it any more, run `systemctl disable --now %[1]s` on all balancers", former.Role, t.Host.Name)
	return nil
}

// Installation returns HAProxy's package, unless somebody else's service is there.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	return r.packages(), refuseForeign(ctx, o)
}

func (r *Role) packages() apt.Packages {
	p := apt.Packages{Names: []string{"haproxy"}, Hold: true, Services: []string{"haproxy"}}
	if r.Version != "" {
		p.Versions = map[string]string{"haproxy": r.Version}
	}
	return p
}

// service is HAProxy in the frame of all services. A reload also runs a newly
// installed program: it takes over the listening sockets of the old one.
func (r *Role) service(*runner.View) service.Service {
	return service.Service{
		Title:    "HAProxy",
		Packages: r.packages(),
		Unit:     modules.Service{Name: unit, Reload: []string{configPath, pki.AuthorityPath, pki.CertificatePath(Name), pki.KeyPath(Name)}}, // a cluster may have none
		DropIn:   dropInText,
		Shield:   shield,
		Versions: r.versions,
		Trial:    []string{binary, "-c", "-f", configPath},
		Facts:    r.facts,
		Well:     r.gate,
		Left:     r.faults,
		Warn:     r.warnOfAside,
		Rank:     virtual.Rank,
		Restart:  virtual.Restart,
		Outage:   time.Second, // clients behind this balancer connect again at once
	}
}

// Actions are those of every service, one that reads certificates again, and the parts of a
// drill and of a change of region.
func (r *Role) Actions() []runner.Action {
	return append(service.Actions(r.service), service.Reload(r.service), r.strike(), r.routeAction())
}

// gate passes when the writes port leads to exactly one server.
func (r *Role) gate(ctx context.Context, o *runner.Observer) error {
	missing, err := r.withoutWriter(ctx, o.Reader, o.View)
	if err != nil {
		return err
	}
	if missing != "" && len(o.Group("postgres")) > 0 {
		return errors.New(missing)
	}
	return nil
}

// refuseForeign leaves the configuration of somebody else's HAProxy alone.
func refuseForeign(ctx context.Context, o *runner.Observer) error {
	return service.RefuseForeign(ctx, o, "haproxy", configPath, configText)
}

func (r *Role) versions(ctx context.Context, o modules.Reader) (running, installed string, err error) {
	text, err := r.ask(ctx, o, "/metrics?scope=global")
	if err != nil {
		return "", "", err
	}
	if running, err = runningVersion(text); err != nil {
		return "", "", err
	}
	result, err := o.Query(ctx, modules.Command{Argv: []string{binary, "-v"}, Fixed: true})
	if err != nil {
		return "", "", err
	}
	installed, err = installedVersion(result.Stdout)
	return running, installed, err
}

var buildInfo = regexp.MustCompile(`(?m)^haproxy_process_build_info\{version="([^"]+)"\}`)

func runningVersion(metrics []byte) (string, error) {
	found := buildInfo.FindSubmatch(metrics)
	if found == nil {
		return "", fmt.Errorf("the metrics of HAProxy do not tell its version")
	}
	return string(found[1]), nil
}

var versionLine = regexp.MustCompile(`(?i)^HA-?Proxy version (\S+)`)

func installedVersion(output []byte) (string, error) {
	found := versionLine.FindSubmatch(output)
	if found == nil {
		return "", fmt.Errorf("%s -v does not tell its version", binary)
	}
	return string(found[1]), nil
}

// listens passes when something accepts connections where the new configuration leads
// to. A balancer that leads to a pooler which does not run is an outage, and one that
// keeps its old configuration is not.
func listens(ctx context.Context, t *runner.Target) error {
	if err := rest.RefuseMoved(ctx, t, t.View); err != nil {
		return err
	}
	if err := refuseLostServers(ctx, t, t.View); err != nil {
		return err
	}
	pooled := slices.DeleteFunc(t.Group("postgres"), func(p runner.Peer) bool {
		door, _ := p.Door(runner.DoorServer)
		return door.Rank == 0 // Patroni says whether the server itself runs
	})
	if len(pooled) == 0 {
		return nil
	}
	return t.Ensure(ctx,
		modules.Until{Name: "the poolers listen", Met: func(ctx context.Context, r modules.Reader) (string, error) {
			for _, p := range pooled {
				door, _ := p.Door(runner.DoorServer)
				if _, err := patroniOf(p).Node(ctx, r); err != nil {
					continue // HAProxy leads nobody there
				}
				// It speaks no HTTP: any answer will do.
				if _, err := r.Get(ctx, modules.Request{URL: runner.HTTP(door.Address, door.Port).URL("/")}); errors.Is(err,
					syscall.ECONNREFUSED) {
					return fmt.Sprintf("no pooler listens on port %d of %s: run site.yml for the group poolers too", door.Port,
						p.Name), nil
				}
			}
			return "", nil
		}})
}
