package haproxy

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/packaged"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

const (
	unit      = "haproxy.service"
	binary    = "/usr/sbin/haproxy"
	saveState = "/etc/haproxy/save-state" // script that preserves the servers' state across a reload
)

//go:embed drop-in.conf
var dropInText string

// unitHardening holds the systemd sandboxing options.
const unitHardening = `ProtectSystem=full
ProtectHome=yes
PrivateTmp=yes
ProtectKernelTunables=yes
ProtectKernelModules=yes
ProtectControlGroups=yes
`

// Apply installs and configures HAProxy, and waits until HAProxy sends writes to exactly one server.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	if err := endpoints.KeepImport(ctx, t, nil); err != nil {
		return err
	}
	content, err := r.buildTemplateData(t.View)
	if err != nil {
		return err
	}
	if err := content.keepHealthSocket(ctx, t); err != nil {
		return err
	}
	if pki.IsMoving(ctx, t, t.View) {
		content.addBridges(t.View)
	}
	config := modules.Template{
		Path:       configPath,
		Text:       configText,
		Data:       content,
		Attributes: modules.Attributes{Owner: "root", Group: "haproxy", Mode: 0o640},
		Validate:   []string{binary, "-c", "-f", "{}"},
	}
	if err := prepareReload(ctx, t, config); err != nil {
		return err
	}
	s := r.serviceSpec(t.View)
	script := program.Script(balancer.SaveState(), `"$@"`)
	saver := modules.File{Path: saveState, Content: script, Attributes: modules.Root(0o755)}
	if err := s.Apply(ctx, t, program.Install(), saver, config, r.reopenStep(t, s, content)); err != nil {
		return err
	}
	if err := t.Ensure(ctx, r.untilOpen(content)); err != nil {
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

// awaitPrimary waits until HAProxy sends writes to exactly one server. It skips the wait if all database hosts have
// dropped out of the run.
//
// Gauge: the members' recovery and replay.
func (r *Role) awaitPrimary(ctx context.Context, t *runner.Target) error {
	members := t.Group("postgres")
	if len(members) == 0 {
		t.SkipQuietly(ctx, oneWriter, "no host in the group postgres")
		return nil
	}
	met := func(ctx context.Context, o modules.Reader) (string, error) {
		if t.AllLeft(members) { // their own errors explain what to do; another error here would hide them
			return "", nil
		}
		return r.explainNoWriter(ctx, o, t.View)
	}
	if !t.AllLeft(members) {
		endOnCause, report := t.EndOnCause(r.serviceSpec(t.View).Status), patronikit.ReportFromOutside(t).AsFailed()
		wait := modules.Until{Name: oneWriter, Met: met, Failed: func(ctx context.Context, o modules.Reader) error {
			return cmp.Or(endOnCause(ctx, o), report(ctx, o))
		}}
		if err := t.Ensure(ctx, wait); err != nil {
			return err
		}
	}
	if t.AllLeft(members) {
		t.Skip(ctx, oneWriter, "all hosts of the group postgres have left the run")
		return nil
	}
	r.warnDisabled(ctx, t)
	return r.updateEndpoints(ctx, t, false)
}

// prepareReload creates HAProxy's certificates. If the configuration will change, it also checks that the new backends
// are reachable.
func prepareReload(ctx context.Context, t *runner.Target, config modules.Template) error {
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	if change, err := config.Check(ctx, t); err != nil || change == nil {
		return nil // the template step reports any error
	}
	return checkBackends(ctx, t)
}

// keepHealthSocket keeps HAProxy's health check socket while keepalived or Pacemaker still manages a virtual IP that is
// no longer in the inventory. Without the socket, their health check would fail, and clients would lose the virtual IP.
func (p *templateData) keepHealthSocket(ctx context.Context, t *runner.Target) error {
	if p.Health != "" {
		return nil
	}
	former, err := virtual.Former(ctx, t)
	if err != nil || former == nil {
		return err
	}
	p.Health, p.HealthUser = virtual.Socket, former.User
	t.Warn("%s still runs on %s, with an address that the inventory no longer has: add the address back to "+
		"%[1]s.virtual_ips. Or, if no client uses the address any more, "+
		"run `sudo systemctl disable --now %[1]s` on all balancers", former.Role, t.Host.Name)
	return nil
}

// Installation returns HAProxy's package. It fails if the host has an HAProxy that pgrun did not set up.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	return tools.AddNftables(r.aptPackages(), cluster.Replicates(o.View)), refuseForeign(ctx, o)
}

func (r *Role) aptPackages() apt.Packages {
	p := apt.Packages{Names: []string{"haproxy"}, Hold: true, Services: []string{"haproxy"}}
	if r.Version != "" {
		p.Versions = map[string]string{"haproxy": r.Version}
	}
	return p
}

// serviceSpec describes HAProxy for package service. A reload also starts a newly installed binary, which takes over
// the old process's listening sockets.
func (r *Role) serviceSpec(v *runner.View) service.Service {
	return service.Service{
		Title:    "HAProxy",
		Packages: r.aptPackages(),
		// the certificate files may not exist
		Unit: modules.Service{Name: unit, Reload: []string{configPath, pki.AuthorityPath, pki.CertificatePath(Name),
			pki.KeyPath(Name)}},
		Proof:    &reload.Proof{Query: r.queryReload},
		DropIn:   dropInText,
		Shield:   unitHardening,
		Versions: r.readVersions,
		Trial:    []string{binary, "-c", "-f", configPath},
		Facts:    r.statusFacts,
		Well:     r.gateOneWriter,
		Files:    []string{configPath},
		Fault:    noWriterFault(v),
		Causes:   r.findFaults,
		Warn:     r.warnDisabled,
		Rank:     virtual.Rank,
		Restart:  virtual.Restart,
		Outage:   time.Second, // this balancer's clients reconnect at once
	}
}

// Actions returns the common service actions, plus actions for certificate reloads, failure drills and region changes.
func (r *Role) Actions() []runner.Action {
	common := r.addStallCheck(observe.WithStatus(service.Actions(r.serviceSpec), r.observeRoutes))
	return append(common, service.Reload(r.serviceSpec), r.strikeAction(), r.routeAction(),
		lostquorum.WitnessAction(), runner.Answering(queries.Routes, r.showRoutes),
		runner.Answering(queries.Limits, r.showLimits), r.startableAction(), r.finishTLSAction(),
		endpoints.ImportAction("balancers", nil))
}

// gateOneWriter returns nil if HAProxy sends writes to exactly one server.
func (r *Role) gateOneWriter(ctx context.Context, o *runner.Observer) error {
	missing, err := r.explainNoWriter(ctx, o.Reader, o.View)
	if err != nil {
		return err
	}
	if missing != "" && len(o.Group("postgres")) > 0 {
		return errors.New(missing)
	}
	return nil
}

// refuseForeign refuses to overwrite an HAProxy configuration that pgrun did not write.
func refuseForeign(ctx context.Context, o *runner.Observer) error {
	return packaged.RefuseForeign(ctx, o, "haproxy", configPath, configText)
}

func (r *Role) readVersions(ctx context.Context, o modules.Reader) (running, installed string, err error) {
	text, err := r.fetchStats(ctx, o, "/metrics?scope=global")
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
		return "", fmt.Errorf("the metrics of HAProxy do not include its version")
	}
	return string(found[1]), nil
}

var versionLine = regexp.MustCompile(`(?i)^HA-?Proxy version (\S+)`)

func installedVersion(output []byte) (string, error) {
	found := versionLine.FindSubmatch(output)
	if found == nil {
		return "", fmt.Errorf("%s -v does not print its version", binary)
	}
	return string(found[1]), nil
}

// checkBackends verifies that the backends in the new configuration accept connections. Routing to a stopped pooler
// would be an outage, whereas keeping the old configuration is not.
//
// Bounded: PgBouncer starts without the database.
func checkBackends(ctx context.Context, t *runner.Target) error {
	if err := rest.RefuseMoved(ctx, t, t.View); err != nil {
		return err
	}
	if err := refuseLostServers(ctx, t, t.View); err != nil {
		return err
	}
	pooled := slices.DeleteFunc(t.Group("postgres"), func(p runner.Peer) bool {
		endpoint, _ := p.Door(runner.DoorServer)
		return endpoint.Rank == 0 // no pooler; Patroni reports whether PostgreSQL itself runs
	})
	if len(pooled) == 0 {
		return nil
	}
	return t.Ensure(ctx,
		modules.Until{Name: "the poolers listen", Met: func(ctx context.Context, r modules.Reader) (string, error) {
			for _, p := range pooled {
				endpoint, _ := p.Door(runner.DoorServer)
				if _, err := patroniOf(p).Node(ctx, r); err != nil {
					continue // HAProxy routes no clients there
				}
				// Only a refused connection shows that nothing listens.
				address := netip.AddrPortFrom(endpoint.Address, uint16(endpoint.Port))
				_, err := r.Get(ctx, modules.Request{URL: "tcp://" + address.String(), Deadline: routeTimeout})
				if errors.Is(err, syscall.ECONNREFUSED) {
					return fmt.Sprintf("no pooler listens on port %d of %s: run site.yml for the group poolers too", endpoint.Port,
						p.Name), nil
				}
			}
			return "", nil
		}})
}

// BundleNeeds returns the version that the inventory pins.
func (r *Role) BundleNeeds(*runner.View) modules.PackageNeeds {
	if r.Version == "" {
		return modules.PackageNeeds{}
	}
	return modules.PackageNeeds{Required: []string{"haproxy=" + r.Version}}
}
