package pgbouncer

import (
	"context"
	_ "embed"
	"fmt"
	"net/netip"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

const (
	configPath = "/etc/pgbouncer/pgbouncer.ini"
	hbaPath    = "/etc/pgbouncer/pg_hba.conf"
	usersPath  = "/etc/pgbouncer/userlist.txt"
)

//go:embed pgbouncer.ini.tmpl
var configText string

// rights let the pooler run as a user of its own. As postgres, which the package
// chose, whoever breaks into it would be the superuser of the database.
const rights = `User=pgbouncer
Group=pgbouncer
RuntimeDirectory=%s
Restart=always
RestartSec=1
LimitNOFILE=65536
LimitCORE=0
NoNewPrivileges=yes
CapabilityBoundingSet=
`

// opens is a line of the drop-in, whose change makes a restart due. PgBouncer opens its
// port when it starts: a reload keeps the one that it has.
const opens = "# It opens %s when it starts.\n"

// lines are what pgrun writes for the unit of a process: how that begins, and what all have in
// common. folder is the process's own in /run.
func (r *Role) lines(v *runner.View, begin, folder string) string {
	return begin + fmt.Sprintf(rights+opens, folder, r.listen(v))
}

func (r *Role) service(v *runner.View) service.Service {
	s := service.Service{
		Title: "PgBouncer", Packages: packages(v),
		// 1.21 is the first with prepared statements in transaction mode.
		Oldest: "1.21",
		Unit:   modules.Service{Name: unit, Reload: read(v)},
		DropIn: r.lines(v, r.begin(), "pgbouncer"), Shield: "ProtectSystem=full\nProtectHome=yes\nPrivateTmp=yes\n",
		Outage: time.Second, // clients connect again at once
		Facts:  r.facts, Left: r.left, Restart: r.restart, More: r.others(v),
	}
	if front(v) {
		s.Rank = virtual.Rank
	}
	if r.Processes > 1 {
		for _, p := range r.processes() { // the others reload with the first
			s.Unit.Reload = append(s.Unit.Reload, p.Config())
		}
	}
	return s
}

// listen is where the pooler listens, as it stands in a message. A balancer may get a
// shared address at any time.
func (r *Role) listen(v *runner.View) string {
	if front(v) {
		return fmt.Sprint("*:", r.Port)
	}
	return netip.AddrPortFrom(v.Host.Address, uint16(r.Port)).String()
}

func addresses(v *runner.View) string {
	if front(v) {
		return "*"
	}
	return v.Host.Address.String() + ",127.0.0.1"
}

// read returns the files that a reload reads again.
func read(v *runner.View) []string {
	files := []string{configPath, hbaPath, usersPath}
	if encrypts(v) {
		files = append(files, pki.CertificatePath(Name), pki.KeyPath(Name))
	}
	if encrypts(v) && front(v) {
		files = append(files, pki.AuthorityPath)
	}
	return files
}

// Actions are those of every service, one that reads certificates again, one that refuses
// what would turn clients away, one that brings changed settings to clients, and on balancers
// those that hold clients.
func (r *Role) Actions() []runner.Action {
	return append(service.Actions(r.service), service.Reload(r.service),
		runner.Action{Name: "check", Unanimous: true, Do: r.check},
		runner.Action{Name: "reconnect", Do: r.renew},
		runner.Action{Name: runner.ActionHold, Wanted: front, Do: r.hold},
		runner.Action{Name: runner.ActionRelease, Wanted: front, Due: held, Do: r.release},
	)
}

func (r *Role) check(ctx context.Context, t *runner.Target) error {
	if front(t.View) {
		return r.refusePassword(ctx, t)
	}
	if err := refuseLostTLS(ctx, t); err != nil {
		return err
	}
	return r.refuseMoved(ctx, t)
}

// Apply runs the pooler.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, modules.User{Name: Name, System: true, Home: "/nonexistent", Shell: "/usr/sbin/nologin"}); err != nil {
		return err
	}
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	if err := r.clearPort(ctx, t); err != nil {
		return err
	}
	needs, surplus, err := r.processFiles(ctx, t)
	if err != nil {
		return err
	}
	s := r.service(t.View)
	s.Needs = needs
	files := append([]modules.Module{
		modules.File{Path: hbaPath, Content: hba(t.View), Attributes: private()},
		modules.File{Path: usersPath, Content: r.users(t.View), Attributes: private()},
		modules.Template{Path: configPath, Text: configText, Attributes: private(), Data: map[string]any{
			"Front": front(t.View), "Server": server(t.View), "Listen": addresses(t.View), "Port": r.Port,
			"PoolMode": r.PoolMode, "PoolSize": r.poolSize(t.View, 1), "MaxClients": r.MaxClients,
			"Unnamed": unnamed(t.View),
			"Monitor": monitor(t.View), "Databases": names(t.View), "TLS": encrypts(t.View), "Certificate": pki.CertificatePath(Name), "Key": pki.KeyPath(Name), "Authority": pki.AuthorityPath,
		}},
	}, surplus...)
	if err := s.Apply(ctx, t, files...); err != nil {
		return err
	}
	return t.Ensure(ctx, r.siblings(t.View)...)
}

// private are the attributes of files that only the pooler may read.
func private() modules.Attributes { return modules.Attributes{Owner: "root", Group: Name, Mode: 0o640} }

// monitor is who reads the console's statistics, from a socket of this host; "" where nobody
// does.
func monitor(v *runner.View) string {
	if !v.Monitored() {
		return ""
	}
	return postgres.Monitor
}
