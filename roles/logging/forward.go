package logging

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	user         = "pgrun-logs"
	unit         = "pgrun-logs.service"
	unitPath     = "/etc/systemd/system/" + unit
	configPath   = "/etc/pgrun-logs.conf"
	caPath       = "/etc/pgrun-logs.crt"
	systemCAPath = "/etc/ssl/certs/ca-certificates.crt"
	spool        = "/var/lib/pgrun-logs"
)

//go:embed pgrun-logs.service.tmpl
var unitText string

// Logs are sent over TCP. RELP would acknowledge each line, so that none is lost when the receiver fails. But rsyslog
// before 8.2606 gives up on RELP permanently after a single failure to verify the receiver's certificate (rsyslog issue
// 5636), and loses all later lines.
//
//go:embed forward.conf.tmpl
var configText string

func (r *Role) journaldConfig() string {
	return fmt.Sprintf("# Written by pgrun.\n[Journal]\nStorage=persistent\nSystemMaxUse=%dM\n", r.JournalMaxMB)
}

// templateData is the input of the templates.
type templateData struct {
	Folder, Host, User          string
	Authority, Certificate, Key string
	Files, Groups               []string
	Units                       string
	Name, Port                  string
	QueueMB                     int
}

func (r *Role) buildTemplateData(v *runner.View) templateData {
	p := templateData{Folder: spool, Host: v.Host.Name, User: user, Authority: systemCAPath, Files: logFiles(v.Host),
		Groups: logGroups(v.Host), Units: rsyslogArray(forwardedUnits(v.Host)), QueueMB: r.QueueMaxMB}
	p.Name, p.Port = r.splitReceiver()
	if r.CACertificate != "" {
		p.Authority = caPath
	}
	if usesTLS(v) {
		p.Certificate, p.Key = pki.CertificatePath(Name), pki.KeyPath(Name)
	}
	return p
}

// usesTLS reports whether the cluster has certificates.
func usesTLS(v *runner.View) bool { return runner.Section[*pki.Role](v).On() }

// logFiles returns the glob patterns of the log files of a host's services.
func logFiles(host runner.Peer) []string {
	return lists.FlatMap(host.Claims, func(c runner.Claims) []string { return c.Logs })
}

// logGroups returns the groups that may read the systemd journal and the log files.
func logGroups(host runner.Peer) []string {
	all := []string{"systemd-journal"}
	for _, c := range host.Claims {
		if len(c.Logs) > 0 && c.LogGroup != "" {
			all = append(all, c.LogGroup)
		}
	}
	return all
}

// forwardedUnits returns the units whose journald entries are forwarded.
func forwardedUnits(host runner.Peer) []string {
	all := []string{unit}
	for _, c := range host.Claims {
		for _, name := range c.Units {
			all = append(all, linux.UnitName(name))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// rsyslogArray formats names as an rsyslog array.
func rsyslogArray(names []string) string { return `["` + strings.Join(names, `", "`) + `"]` }

// ensureForwarding runs pgrun's own rsyslog instance.
func (r *Role) ensureForwarding(ctx context.Context, t *runner.Target) error {
	if err := installRsyslog(ctx, t); err != nil {
		return err
	}
	if err := t.Ensure(ctx, modules.User{Name: user, System: true, Home: "/nonexistent", Shell: "/usr/sbin/nologin"}); err != nil {
		return err
	}
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	content := r.buildTemplateData(t.View)
	return content.newGuard().Ensure(ctx, t,
		modules.Func{Name: "group of the journal", Find: findJournal},
		// rsyslogd needs this directory to validate the configuration
		modules.Directory{Path: spool, Attributes: modules.Attributes{Owner: user, Group: user, Mode: 0o700}},
		modules.File{Path: caPath, Content: string(r.CACertificate), Absent: r.CACertificate == "",
			Attributes: modules.Root(0o644)},
		modules.Template{
			Path: configPath, Text: configText, Data: content, Attributes: modules.Root(0o644), Validate: validateCommand(),
		},
		modules.Template{Path: unitPath, Text: unitText, Data: content, Attributes: modules.Root(0o644)},
	)
}

// validateCommand returns the command that checks an rsyslog configuration file.
func validateCommand() []string {
	// Run without AppArmor confinement, as the unit does: Ubuntu's profile lets rsyslogd read only the system's
	// configuration. On hosts without AppArmor, systemd ignores the property.
	return []string{
		"systemd-run", "--wait", "--pipe", "--collect", "--quiet", "--property=AppArmorProfile=-unconfined",
		"--", "/usr/sbin/rsyslogd", "-N1", "-f", "{}",
	}
}

// findJournal detects a journald directory that the group systemd-journal cannot read. journald creates it without that
// group, and systemd would fix it only at the next boot.
func findJournal(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	const dir = "/var/log/journal"
	stat, err := modules.Lookup(ctx, r, dir)
	if err != nil || stat == nil || stat.Group == "systemd-journal" {
		return nil, err
	}
	return &modules.Change{
		Label:   modules.VerbUpdate.Of("group of " + dir).Because("it was " + stat.Group),
		Summary: "it is " + stat.Group,
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, modules.Command{Argv: []string{"systemd-tmpfiles", "--create", "--prefix", dir}})
			return err
		},
	}, nil
}

// serviceStep runs pgrun's rsyslog unit, which reads its files only at startup. The unit can be restarted at any time,
// since nothing depends on it.
func (p templateData) serviceStep() modules.Service {
	files := []string{unitPath, configPath, p.Authority}
	if p.Certificate != "" {
		files = append(files, p.Certificate, p.Key)
	}
	return modules.Service{Name: unit, RestartAtOnce: true, Restart: files}
}

var configError = regexp.MustCompile(`^rsyslogd: (error during parsing|could not interpret)`)

// queryStart reads what rsyslog has logged before it was ready. It starts even if it cannot parse its configuration.
func queryStart(ctx context.Context, h modules.Host, a reload.Attempt) reload.Result {
	_ = reload.FlushLog(ctx, h) // journald seldom lags
	// rsyslog works after other errors, such as a log directory that does not exist yet.
	if log := reload.Log(journald.Read(ctx, h, unit, a.Since)); log.Has("could not interpret master config") {
		return reload.Reject(journald.ExplainExit(journald.Matching(log, configError, 2))...)
	}
	return reload.Result{Outcome: reload.Accepted}
}

func (p templateData) newGuard() reload.Guard {
	return reload.Proof{Query: queryStart}.Guard("rsyslog", p.serviceStep())
}

// guardJournald restarts journald at once, since services keep their connections to it across a restart.
func guardJournald(config string) reload.Guard {
	unit := modules.Service{Name: journaldUnit, Restart: []string{config}, RestartAtOnce: true}
	return reload.Guard{Title: "journald", Unit: unit}
}

func rsyslogPackages() []string { return []string{"rsyslog", "rsyslog-gnutls", "ca-certificates"} }

// installRsyslog installs rsyslog. The package's own service would copy everything from journald to /var/log/syslog, so
// that service stays stopped unless it was already running.
func installRsyslog(ctx context.Context, t *runner.Target) error {
	own, err := t.Unit(ctx, "rsyslog.service")
	if err != nil {
		return err
	}
	forwards, err := modules.Lookup(ctx, t, unitPath)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, apt.Packages{Names: rsyslogPackages(), Services: []string{"rsyslog"}}); err != nil {
		return err
	}
	if own.Running() || forwards != nil {
		return nil
	}
	return t.Ensure(ctx, modules.Service{Name: "rsyslog", Stopped: true, Disabled: true})
}

// removeForwarding removes the forwarding that an earlier run set up.
func removeForwarding(ctx context.Context, t *runner.Target) error {
	there, err := modules.Lookup(ctx, t, unitPath)
	if err != nil || there == nil {
		return err
	}
	return t.Ensure(ctx,
		modules.Service{Name: unit, Stopped: true, Disabled: true},
		modules.Run{
			Label:   modules.VerbRemove.Of("the queue of log lines that were not forwarded"),
			Name:    "remove the lines that wait for the receiver",
			Command: modules.Command{Argv: []string{"systemctl", "clean", "--what=state", unit}},
		},
		modules.File{Path: configPath, Absent: true},
		modules.File{Path: caPath, Absent: true},
		modules.File{Path: pki.KeyPath(Name), Absent: true},
		modules.File{Path: unitPath, Absent: true},
	)
}
