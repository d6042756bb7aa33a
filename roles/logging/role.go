// Package logging keeps the journal on disk, limited in size, and forwards PostgreSQL's log
// and the journal of the cluster's services to a receiver over TLS.
//
// A second rsyslog reads both from the disk and sends them as syslog (RFC 5424). So no
// service waits for it or for the receiver. The system's own rsyslog stays as it is.
//
// PostgreSQL's log has a line of JSON for each message (log_destination = jsonlog), which
// pgBadger reads as it is. Its files are overwritten after a week.
package logging

import (
	"context"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry.
const Name = "logging"

// Role is the section logging.
type Role struct {
	// The most disk space that the journal takes, in MiB. systemd's own limit is a tenth of
	// the disk, up to 4 GiB, which the data could need.
	JournalMaxMB int `yaml:"journal_max_mb"`
	// Where to forward the logs: the name of a syslog receiver with TLS, as its certificate
	// has it, and the port unless that is 6514: logs.example.com:6514. By default nothing is
	// forwarded. Lines that are being sent when the receiver fails may not reach it, but
	// stay on the host. Of a message that may have a password in it, only the fields before
	// its text are forwarded.
	Forward string `yaml:"forward"`
	// The certificate of the authority that signed the receiver's, in PEM, or !file with
	// its path. By default, any authority that the system trusts may have signed it. With
	// the section pki, the host shows the receiver a certificate of its own.
	CACertificate config.Text `yaml:"ca_certificate"`
	// The most disk space, in MiB, for lines that wait for the receiver. When it is full,
	// further lines wait in the logs themselves, and those that are overwritten there are
	// not forwarded.
	QueueMaxMB int `yaml:"queue_max_mb"`
}

// New returns the section with its defaults.
func New() runner.Role { return &Role{JournalMaxMB: 1024, QueueMaxMB: 1024} }

// BaseRole has built-in playbooks run the role without a section too.
func (*Role) BaseRole() {}

// Claims returns the certificate that the host shows to the receiver. It does not open etcd.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if r.Forward == "" || !certified(v) {
		return runner.Claims{}
	}
	return runner.Claims{Certificates: []runner.Certificate{{Purpose: Name, Owner: user}}}
}

// Actions are for hosts that forward their logs.
func (r *Role) Actions() []runner.Action {
	forwards := func(*runner.View) bool { return r.Forward != "" }
	return []runner.Action{
		{Name: "status", Wanted: forwards, Show: func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
			status, err := service.Down(ctx, o, "the forwarding of logs", unit)
			status.Add("to", r.Forward)
			return status, err
		}},
		// For rotate-ca.yml, which applies no roles.
		{Name: "reload", Wanted: forwards, Do: func(ctx context.Context, t *runner.Target) error {
			return t.Ensure(ctx, r.page(t.View).running())
		}},
	}
}

const (
	journald   = "systemd-journald.service"
	journalDir = "/etc/systemd/journald.conf.d"
)

// Apply bounds the journal, and forwards the logs where the section says so.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	const path = journalDir + "/pgrun.conf"
	if err := t.Ensure(ctx,
		modules.Directory{Path: journalDir, Attributes: modules.Root(0o755)},
		modules.File{Path: path, Content: r.journal(), Attributes: modules.Root(0o644)},
		// The services keep their connections to it.
		modules.Service{Name: journald, Restart: []string{path}, RestartAtOnce: true},
	); err != nil {
		return err
	}
	if r.Forward == "" {
		return remove(ctx, t)
	}
	return r.forward(ctx, t)
}
