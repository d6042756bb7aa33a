// Package logging makes journald's logs persistent and limits their size. It also forwards PostgreSQL's log and the
// journald entries of the cluster's services to a receiver over TLS.
//
// A second rsyslog instance reads both logs from disk and sends them as syslog (RFC 5424), so a slow rsyslog or
// receiver never blocks a service. The system's own rsyslog is not changed.
//
// PostgreSQL's log has one line of JSON per message (log_destination = jsonlog), which pgBadger can read directly. Its
// files are overwritten after a week, and postgres.log_max_mb limits their size. The role installs logrotate for other
// files, such as pgBackRest's.
package logging

import (
	"context"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/unitstatus"
	"github.com/pgrun/pgrun/runner"
)

// Name is the name of the role in the registry.
const Name = "logging"

// Role is the section logging.
type Role struct {
	// The maximum disk space for journald, in MiB. systemd's default is a tenth of the disk, up to 4 GiB; the database
	// might need that space.
	JournalMaxMB int `yaml:"journal_max_mb"`
	// Where to forward the logs: a syslog receiver with TLS, such as logs.example.com:6514. The name must be the one in
	// the receiver's certificate, and the port defaults to 6514. By default nothing is forwarded. Lines in transit when
	// the receiver fails may not reach it, but stay on the host. If a message may contain a password, only the fields that
	// precede its text are forwarded.
	Forward string `yaml:"forward"`
	// The certificate of the CA that signed the receiver's certificate, in PEM, or !file with its path. The default is any
	// CA that the system trusts. With the section pki, the host also presents its own certificate to the receiver.
	CACertificate config.Text `yaml:"ca_certificate"`
	// The maximum disk space, in MiB, for lines queued for the receiver. When the queue is full, further lines stay in the
	// log files until there is room. Lines that are overwritten before then are never forwarded.
	QueueMaxMB int `yaml:"queue_max_mb"`
}

// New returns the role with its default settings.
func New() runner.Role { return &Role{JournalMaxMB: 1024, QueueMaxMB: 1024} }

// BaseRole makes the built-in playbooks run the role even if the inventory does not configure it.
func (*Role) BaseRole() {}

// Claims returns the certificate that the host presents to the log server. The certificate gives no access to etcd.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if r.Forward == "" || !usesTLS(v) {
		return runner.Claims{}
	}
	return runner.Claims{Certificates: []runner.Certificate{{Purpose: Name, Owner: user}}}
}

// Publish tells the other roles that this host forwards its logs.
func (r *Role) Publish(*runner.View) any {
	if r.Forward == "" {
		return nil
	}
	return true
}

// IsForwarding reports whether a host forwards its logs.
func IsForwarding(host runner.Peer) bool {
	_, is := runner.Published[bool](host, Name)
	return is
}

// Actions returns the actions for hosts that forward their logs, and those with which `pgrun history` reads any host.
func (r *Role) Actions() []runner.Action {
	forwards := func(*runner.View) bool { return r.Forward != "" }
	return []runner.Action{
		{Name: "status", Wanted: forwards, Show: func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
			status, err := unitstatus.Down(ctx, o, "the forwarding of logs", unit)
			status.Add("to", r.Forward)
			return status, err
		}},
		{Name: history.ClockAction, Show: history.ShowClock},
		history.NewAction(history.ShowHost),
		// For rotate-ca.yml, which applies no roles.
		{Name: "reload", Wanted: forwards, Do: func(ctx context.Context, t *runner.Target) error {
			return r.buildTemplateData(t.View).newGuard().Ensure(ctx, t)
		}},
	}
}

const (
	journaldUnit = "systemd-journald.service"
	journalDir   = "/etc/systemd/journald.conf.d"
)

// Apply limits journald's disk usage, has log files rotated, and forwards the logs if logging.forward is set.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	const path = journalDir + "/pgrun.conf"
	if err := guardJournald(path).Ensure(ctx, t,
		modules.Directory{Path: journalDir, Attributes: modules.Root(0o755)},
		modules.File{Path: path, Content: r.journaldConfig(), Attributes: modules.Root(0o644)},
	); err != nil {
		return err
	}
	if err := ensureRotation(ctx, t); err != nil {
		return err
	}
	if r.Forward == "" {
		return removeForwarding(ctx, t)
	}
	return r.ensureForwarding(ctx, t)
}
