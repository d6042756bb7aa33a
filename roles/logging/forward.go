package logging

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	user          = "pgrun-logs"
	unit          = "pgrun-logs.service"
	unitPath      = "/etc/systemd/system/" + unit
	configPath    = "/etc/pgrun-logs.conf"
	authorityPath = "/etc/pgrun-logs.crt"
	systemsOwn    = "/etc/ssl/certs/ca-certificates.crt"
	spool         = "/var/lib/pgrun-logs"
)

//go:embed pgrun-logs.service.tmpl
var unitText string

// The lines go by TCP. With RELP the receiver would confirm each, and none would be lost when
// it fails. But rsyslog before 8.2606 gives up RELP for good when it cannot verify the receiver's
// certificate once (rsyslog issue 5636), and loses all lines from then on.
//
//go:embed forward.conf.tmpl
var configText string

// journal is journald's configuration.
func (r *Role) journal() string {
	return fmt.Sprintf("# Written by pgrun.\n[Journal]\nStorage=persistent\nSystemMaxUse=%dM\n", r.JournalMaxMB)
}

// page is what the template is rendered from.
type page struct {
	Folder, Host, User          string
	Authority, Certificate, Key string
	Files, Groups               []string
	Units                       string
	Name, Port                  string
	QueueMB                     int
}

func (r *Role) page(v *runner.View) page {
	p := page{Folder: spool, Host: v.Host.Name, User: user, Authority: systemsOwn, Files: files(v.Host), Groups: groups(v.Host), Units: list(units(v.Host)), QueueMB: r.QueueMaxMB}
	p.Name, p.Port = r.receiver()
	if r.CACertificate != "" {
		p.Authority = authorityPath
	}
	if certified(v) {
		p.Certificate, p.Key = pki.CertificatePath(Name), pki.KeyPath(Name)
	}
	return p
}

// certified reports whether the cluster has certificates.
func certified(v *runner.View) bool { return runner.Section[*pki.Role](v).On() }

// files returns the patterns of the log files of a host's services.
func files(host runner.Peer) []string {
	var all []string
	for _, c := range host.Claims {
		all = append(all, c.Logs...)
	}
	return all
}

// groups returns those that may read the journal and the files.
func groups(host runner.Peer) []string {
	all := []string{"systemd-journal"}
	for _, c := range host.Claims {
		if len(c.Logs) > 0 && c.LogGroup != "" {
			all = append(all, c.LogGroup)
		}
	}
	return all
}

// units returns the services whose journal is forwarded.
func units(host runner.Peer) []string {
	all := []string{unit}
	for _, c := range host.Claims {
		for _, name := range c.Units {
			all = append(all, modules.UnitName(name))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// list writes names as rsyslog has them.
func list(names []string) string { return `["` + strings.Join(names, `", "`) + `"]` }

// forward runs an rsyslog of pgrun's own.
func (r *Role) forward(ctx context.Context, t *runner.Target) error {
	if err := install(ctx, t); err != nil {
		return err
	}
	if err := t.Ensure(ctx, modules.User{Name: user, System: true, Home: "/nonexistent", Shell: "/usr/sbin/nologin"}); err != nil {
		return err
	}
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	content := r.page(t.View)
	return t.Ensure(ctx,
		modules.Func{Name: "group of the journal", Find: findJournal},
		modules.Directory{Path: spool, Attributes: modules.Attributes{Owner: user, Group: user, Mode: 0o700}}, // rsyslogd looks for it when it checks the file
		modules.File{Path: authorityPath, Content: string(r.CACertificate), Absent: r.CACertificate == "", Attributes: modules.Root(0o644)},
		modules.Template{
			Path: configPath, Text: configText, Data: content, Attributes: modules.Root(0o644), Validate: trial(),
		},
		modules.Template{Path: unitPath, Text: unitText, Data: content, Attributes: modules.Root(0o644)},
		content.running(),
	)
}

// trial checks a configuration. It runs unconfined, as the unit does: Ubuntu's AppArmor profile lets
// rsyslogd read none but the system's. Without AppArmor, systemd ignores the property.
func trial() []string {
	return []string{
		"systemd-run", "--wait", "--pipe", "--collect", "--quiet", "--property=AppArmorProfile=-unconfined",
		"--", "/usr/sbin/rsyslogd", "-N1", "-f", "{}",
	}
}

// findJournal finds a journal that its group cannot read: journald makes the folder without
// that, and systemd sets it right at the next boot.
func findJournal(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	const folder = "/var/log/journal"
	stat, err := modules.Lookup(ctx, r, folder)
	if err != nil || stat == nil || stat.Group == "systemd-journal" {
		return nil, err
	}
	return &modules.Change{Summary: "it is " + stat.Group, Apply: func(ctx context.Context, h modules.Host) error {
		_, err := h.Exec(ctx, modules.Command{Argv: []string{"systemd-tmpfiles", "--create", "--prefix", folder}})
		return err
	}}, nil
}

// running is the unit, which reads its files only when it starts. It can restart at any time,
// since nobody waits for it.
func (p page) running() modules.Service {
	files := []string{unitPath, configPath, p.Authority}
	if p.Certificate != "" {
		files = append(files, p.Certificate, p.Key)
	}
	return modules.Service{Name: unit, RestartAtOnce: true, Restart: files}
}

// install installs rsyslog. Unless the host has one that runs, the package's own service stays
// off: it would write the whole journal a second time, to /var/log/syslog.
func install(ctx context.Context, t *runner.Target) error {
	own, err := t.Unit(ctx, "rsyslog.service")
	if err != nil {
		return err
	}
	forwards, err := modules.Lookup(ctx, t, unitPath)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, apt.Packages{Names: []string{"rsyslog", "rsyslog-gnutls", "ca-certificates"}, Services: []string{"rsyslog"}}); err != nil || own.Running() || forwards != nil {
		return err
	}
	return t.Ensure(ctx, modules.Service{Name: "rsyslog", Stopped: true, Disabled: true})
}

// remove ends the forwarding that an earlier run has set up.
func remove(ctx context.Context, t *runner.Target) error {
	there, err := modules.Lookup(ctx, t, unitPath)
	if err != nil || there == nil {
		return err
	}
	return t.Ensure(ctx,
		modules.Service{Name: unit, Stopped: true, Disabled: true},
		modules.Run{Name: "remove the lines that wait for the receiver", Command: modules.Command{Argv: []string{"systemctl", "clean", "--what=state", unit}}},
		modules.File{Path: configPath, Absent: true},
		modules.File{Path: authorityPath, Absent: true},
		modules.File{Path: pki.KeyPath(Name), Absent: true},
		modules.File{Path: unitPath, Absent: true},
	)
}
