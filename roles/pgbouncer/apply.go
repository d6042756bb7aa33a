package pgbouncer

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/ldapwatch"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

const (
	configPath = "/etc/pgbouncer/pgbouncer.ini"
	hbaPath    = "/etc/pgbouncer/pg_hba.conf"
	usersPath  = "/etc/pgbouncer/userlist.txt"
)

//go:embed pgbouncer.ini.tmpl
var configText string

// serviceOptions run the pooler as a dedicated user. The package runs it as postgres, so anyone who broke into the
// pooler would be a database superuser.
const serviceOptions = `User=pgbouncer
Group=pgbouncer
RuntimeDirectory=%s
Restart=always
RestartSec=1
LimitNOFILE=65536
LimitCORE=0
NoNewPrivileges=yes
CapabilityBoundingSet=
`

// listenComment puts the listen address into the drop-in, so that changing it triggers a restart. PgBouncer opens its
// port only at startup, not on a reload.
const listenComment = "# It opens %s when it starts.\n"

// unitText returns the unit settings for a process: its header, followed by the options that all processes share. dir
// is the process's directory under /run.
func (r *Role) unitText(v *runner.View, header, dir string) string {
	return header + fmt.Sprintf(serviceOptions+listenComment, dir, r.listenAddress(v)) + r.startupComments()
}

func (r *Role) serviceSpec(v *runner.View) service.Service {
	s := service.Service{
		Title: "PgBouncer", Packages: aptPackages(v),
		// 1.21 is the first version with prepared statements in transaction mode.
		Oldest: "1.21",
		Unit:   modules.Service{Name: unit, Reload: reloadFiles(v)},
		DropIn: r.unitText(v, r.dropInHeader(), "pgbouncer"), Shield: "ProtectSystem=full\nProtectHome=yes\nPrivateTmp=yes\n",
		Outage: time.Second, // clients reconnect at once
		Facts:  r.statusFacts, Restart: r.restartProcesses, More: r.extraServices(v),
		Files:  []string{configPath, hbaPath, usersPath},
		Fault:  poolerFault(v),
		Causes: r.findFaults,
		Proof:  r.reloadProof(v),
	}
	if pooling.IsOnBalancer(v) {
		s.Rank = virtual.Rank
	}
	if r.Processes > 1 {
		for _, p := range r.wantedProcesses() { // the other processes reload with the first
			s.Unit.Reload = append(s.Unit.Reload, p.Config())
		}
	}
	return s
}

// listenAddress returns the pooler's address and port for display. On a balancer it listens on all addresses, since a
// virtual IP may move there at any time.
func (r *Role) listenAddress(v *runner.View) string {
	if pooling.IsOnBalancer(v) {
		return fmt.Sprint("*:", r.Port)
	}
	return netip.AddrPortFrom(v.Host.Address, uint16(r.Port)).String()
}

func listenAddrSetting(v *runner.View) string {
	if pooling.IsOnBalancer(v) {
		return "*"
	}
	return v.Host.Address.String() + ",127.0.0.1"
}

// reloadFiles returns the files that PgBouncer rereads on a reload.
func reloadFiles(v *runner.View) []string {
	files := []string{configPath, hbaPath, usersPath}
	if usesTLS(v) {
		files = append(files, pki.CertificatePath(Name), pki.KeyPath(Name))
	}
	if usesTLS(v) && pooling.IsOnBalancer(v) {
		files = append(files, pki.AuthorityPath)
	}
	settings := buildLoginSettings(v)
	for _, path := range []string{settings.ClientCA, settings.Certificate} {
		if path != "" && !slices.Contains(files, path) {
			files = append(files, path)
		}
	}
	return files
}

// Actions returns the common service actions and a certificate reload. It adds "check", which refuses changes that
// would lock clients out, and "reconnect", which applies changed server settings. On balancers it also adds the actions
// that pause and resume clients.
func (r *Role) Actions() []runner.Action {
	actions := service.Actions(r.serviceSpec)
	for i := range actions {
		if actions[i].Name == runner.ActionStatus {
			actions[i].Show = r.collectStatus
		}
	}
	return append(actions, service.Reload(r.serviceSpec),
		runner.Action{Name: "check", Unanimous: true, Do: r.checkChanges},
		runner.Action{Name: audit.Action, Show: r.auditPooler},
		runner.Action{Name: "reconnect", Do: r.reconnectIfChanged},
		runner.Action{Name: "recycle", Do: r.recycleConnections, Takes: []runner.Variable{{
			Name: "disconnect", Form: "true", What: "true, to close the clients' connections too", Valid: validateTrue,
		}}},
		runner.Answering(queries.Limits, r.showLimits), r.startableAction(),
		runner.Answering(queries.Holders, r.showHolders),
		runner.Answering(queries.PooledClients, r.showPooledClients),
		// Installs the psql of the configured major version, which pgrun needs to pause clients.
		runner.Action{Name: "major-client", Wanted: pooling.IsOnBalancer,
			Do: func(ctx context.Context, t *runner.Target) error {
				return t.Ensure(ctx, aptPackages(t.View))
			}},
		runner.Action{Name: platform.ActionHold, Wanted: pooling.IsOnBalancer, Do: r.holdClients},
		runner.Action{Name: platform.ActionRelease, Wanted: pooling.IsOnBalancer, Due: releaseDue, Do: r.releaseClients},
		endpoints.ImportAction("poolers", r.describePooler),
	)
}

func (r *Role) checkChanges(ctx context.Context, t *runner.Target) error {
	if err := r.refuseNewerParameters(ctx, t.Observer); err != nil {
		return err
	}
	if pooling.IsOnBalancer(t.View) {
		if err := r.refusePassword(ctx, t); err != nil {
			return err
		}
		return r.refuseUnnamedMode(ctx, t)
	}
	if err := refuseLostTLS(ctx, t); err != nil {
		return err
	}
	if err := r.refuseMoved(ctx, t); err != nil {
		return err
	}
	return r.refuseUnnamedMode(ctx, t)
}

// Apply runs the pooler.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := r.refuseUnnamedMode(ctx, t); err != nil { // a playbook may skip the checks
		return err
	}
	if err := t.Ensure(ctx, modules.User{Name: Name, System: true, Home: "/nonexistent", Shell: "/usr/sbin/nologin"}); err != nil {
		return err
	}
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	if err := endpoints.KeepImport(ctx, t, r.describePooler); err != nil {
		return err
	}
	if err := r.awaitPassword(ctx, t); err != nil {
		return err
	}
	if err := r.clearPort(ctx, t); err != nil {
		return err
	}
	needs, surplus, err := r.processFiles(ctx, t)
	if err != nil {
		return err
	}
	certificates, err := r.loginFiles(t.View)
	if err != nil {
		return err
	}
	s := r.serviceSpec(t.View)
	s.Needs = append(r.versionSteps(t.Observer), needs...)
	files := append([]modules.Module{
		modules.File{Path: hbaPath, Content: renderHBA(t.View), Attributes: privateAttributes()},
		modules.File{Path: usersPath, Content: r.renderUserlist(t.View), Attributes: privateAttributes()},
		modules.Template{Path: configPath, Text: configText, Attributes: privateAttributes(), Data: map[string]any{
			"Front": pooling.IsOnBalancer(t.View), "Server": lookupConninfo(t.View), "Logins": buildLoginSettings(t.View),
			"Listen": listenAddrSetting(t.View), "Port": r.Port,
			"PoolMode": r.defaultMode(), "FormatLimits": r.formatLimits(t.View, 1), "Users": r.listUserLines(t.View, 1),
			"MaxClients": r.MaxClients,
			"Unnamed":    r.sizesFallback(t.View), "Wait": waitSeconds(t.View), "Parameters": r.listParameters(),
			"Monitor": monitorUser(t.View), "Databases": listedDatabases(t.View), "TLS": usesTLS(t.View),
			"Certificate": pki.CertificatePath(Name), "Key": pki.KeyPath(Name), "Authority": pki.AuthorityPath,
			"Hardened": runner.Section[*cluster.Role](t.View).IsHardened(), "Ciphers": audit.Ciphers,
			"AddHost": r.ApplicationNameAddHost, "FormatMode": r.formatPoolMode,
		}},
	}, surplus...)
	if err := s.Apply(ctx, t, append(certificates, files...)...); err != nil {
		return err
	}
	if err := warnOfOldLDAP(ctx, t); err != nil {
		return err
	}
	if err := t.Ensure(ctx, r.siblingSteps(t.View)...); err != nil {
		return err
	}
	if err := ldapwatch.OfPooler().Ensure(ctx, t, ldapPorts(t.View)); err != nil {
		return err
	}
	return r.ensureEndpoints(ctx, t)
}

// privateAttributes returns the attributes of files that only the pooler may read.
func privateAttributes() modules.Attributes {
	return modules.Attributes{Owner: "root", Group: Name, Mode: 0o640}
}

// monitorUser returns the user that reads the console's statistics over the local socket, or "" if the cluster is not
// monitored.
func monitorUser(v *runner.View) string {
	if !v.Monitored() {
		return ""
	}
	return pgusers.Monitor
}

var listenPort = regexp.MustCompile(`(?m)^listen_port = (\d+)$`)

// refuseMoved refuses a port change while balancers route clients to the current port: the pooler switches ports only
// when it restarts.
func (r *Role) refuseMoved(ctx context.Context, t *runner.Target) error {
	u, err := t.Unit(ctx, unit)
	if err != nil || !u.Running() || len(t.Group("balancers")) == 0 {
		return err
	}
	text, err := t.ReadFile(ctx, configPath, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	found := listenPort.FindSubmatch(text)
	if err != nil || found == nil || string(found[1]) == strconv.Itoa(r.Port) {
		return err
	}
	return runner.Refusing("PgBouncer on %s listens on port %s, but pgbouncer.port is %d", t.Host.Name, found[1], r.Port).
		Because("clients behind the balancers would find no server while the port changes").
		Next("set pgbouncer.port back to %s", found[1]).
		Next("or, to change the port, plan an outage, and on all hosts of the group poolers " +
			"run `sudo systemctl stop 'pgbouncer*'`").
		Next("then run site.yml on all hosts")
}

// refuseLostTLS refuses to turn TLS off merely because the inventory has no pki section: that section may be in an
// inventory file that was left out by mistake. To turn TLS off, the operator must set ssl: off, as for PostgreSQL.
func refuseLostTLS(ctx context.Context, t *runner.Target) error {
	text, err := t.ReadFile(ctx, configPath, 0)
	if errors.Is(err, fs.ErrNotExist) || usesTLS(t.View) || !strings.Contains(string(text), pki.CertificatePath(Name)) {
		return nil
	}
	if err != nil {
		return err
	}
	if set, _ := runner.Section[*postgres.Role](t.View).Settings(); rest.Meaning(set["ssl"]) == "off" {
		return nil
	}
	return runner.Refusing("PgBouncer would lose TLS").
		Because("PgBouncer's certificate comes from the pki section, but the inventory no longer has that section").
		Next("restore the pki section as it was").
		Next("or, to turn TLS off, set `ssl: off` in postgres.parameters")
}

// restartTimeout limits the restart of one process. systemd allows it 90 s to finish its transactions, and as long
// again to start.
const restartTimeout = 4 * time.Minute

// restartProcesses restarts one PgBouncer process at a time, so that the port stays open.
func (r *Role) restartProcesses(ctx context.Context, t *runner.Target, unit modules.Restart) error {
	// Begin by stopping processes beyond the configured number: the first process may need the port exclusively.
	surplus, err := r.stopSurplusSteps(ctx, t)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, surplus...); err != nil {
		return err
	}
	unit.Deadline = restartTimeout
	if pooling.IsOnBalancer(t.View) {
		err = virtual.Restart(ctx, t, unit)
	} else {
		err = t.Ensure(ctx, unit)
	}
	if err == nil && len(surplus) > 0 {
		err = r.redistributePools(ctx, t)
	}
	if err != nil {
		return err
	}
	for _, other := range r.extraServices(t.View) {
		other.RestartAtOnce, other.Deadline = true, restartTimeout
		if err := t.Ensure(ctx, other); err != nil {
			return err
		}
	}
	return nil
}

// clearPort frees the port for the first PgBouncer process if that process is down. It does so by stopping any
// processes beyond the configured number.
func (r *Role) clearPort(ctx context.Context, t *runner.Target) error {
	u, err := t.Unit(ctx, unit)
	if err != nil || u.LoadState != "loaded" || u.Running() {
		return err
	}
	surplus, err := r.stopSurplusSteps(ctx, t)
	if err != nil {
		return err
	}
	return t.Ensure(ctx, surplus...)
}

// stopSurplusSteps returns the steps that stop processes beyond the configured number, including any in a crash loop.
func (r *Role) stopSurplusSteps(ctx context.Context, now modules.Reader) ([]modules.Module, error) {
	var list []modules.Module
	for p := process(r.Processes) + 1; p <= maxProcesses; p++ {
		u, err := now.Unit(ctx, p.Unit())
		if err != nil {
			return nil, err
		}
		if u.Running() {
			list = append(list, modules.Service{Name: p.Unit(), Stopped: true, Disabled: true, Deadline: restartTimeout})
		}
	}
	return list, nil
}

// redistributePools gives the stopped processes' share of the server connections to the remaining ones.
func (r *Role) redistributePools(ctx context.Context, t *runner.Target) error {
	files, surplus, err := r.processFiles(ctx, t)
	if err != nil {
		return err
	}
	s := r.serviceSpec(t.View)
	return s.Proof.EnsureVerified(ctx, t, s.Title, s.Running(), append(files, surplus...)...)
}
