// Package conf manages Patroni's systemd unit and its configuration file on this host.
package conf

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/resize"
	"github.com/pgrun/pgrun/roles/pki"
)

const (
	// Unit is the name of Patroni's unit.
	Unit = "patroni.service"
	// WatchUnit is the name of the unit that watches the leader.
	WatchUnit = "pgrun-watch.service"
	// Path is where the configuration is.
	Path       = "/etc/patroni/config.yml"
	dropInPath = "/etc/systemd/system/patroni.service.d/pgrun.conf"
	// Certificate is the purpose of PostgreSQL's certificate.
	Certificate = "postgres"
	// patroniCert is the purpose of Patroni's own certificate.
	patroniCert = "patroni"
)

// DropIn returns pgrun's drop-in for the packaged Patroni unit. Unlike a full unit file, a drop-in lets package
// upgrades of the unit take effect. data is PGDATA.
//
// PostgreSQL runs as a child of Patroni, with arbitrary archive commands, extensions and programs, so this unit is
// sandboxed less than others. PrivateTmp would hide sockets in /tmp and files exchanged with COPY. ProtectHome would
// hide backup data and keys. RestrictSUIDSGID and RestrictNamespaces would break commands that copy file modes or use
// containers. ProtectSystem is omitted in containers, because the unit would not start in a container that is not
// allowed to mount file systems.
func DropIn(data string, container bool) modules.Module {
	file := dropIn(data, container)
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		waits, err := isNotifyUnit(ctx, r)
		if err != nil {
			return nil, err
		}
		wanted := file
		if waits { // added only where needed, since changing the drop-in requires a restart
			wanted.Content += startTimeout
		}
		return wanted.Check(ctx, r)
	}}
}

// StopDropIn sorts after the main drop-in, and so overrides it.
const StopDropIn = "/etc/systemd/system/patroni.service.d/pgrun_stop.conf"

// StopTimeout keeps systemd from killing Patroni during a long shutdown, and has it restart a dead Patroni at once. It
// is not part of the main drop-in, whose change would restart the members.
func StopTimeout() modules.Module {
	return WithDaemonReload(modules.File{Path: StopDropIn, Attributes: modules.Root(0o644), Content: `# Written by pgrun.
[Service]
# The last checkpoint, and the archiving after it, take as long as there is data to write.
TimeoutStopSec=infinity
# PostgreSQL goes on without Patroni, but the balancers need its REST API.
# Before systemd 254, the pause does not grow when Patroni keeps failing.
RestartSec=500ms
RestartSteps=3
RestartMaxDelaySec=5
`})
}

// RejoinDropIn is the path of the drop-in that ReloadOnRejoin writes.
const RejoinDropIn = "/etc/systemd/system/patroni.service.d/pgrun_rejoin.conf"

// ReloadOnRejoin makes a Patroni that starts beside a running replica read its settings again. It takes them from
// pg_settings, which lacks an application's own and shows no TCP settings on a socket. Without the reload it would
// drop those when it next writes postgresql.conf, as in a promotion. The signal waits until Patroni has a handler.
func ReloadOnRejoin(data string) modules.Module {
	return WithDaemonReload(modules.File{Path: RejoinDropIn, Attributes: modules.Root(0o644), Content: `# Written by pgrun.
[Service]
ExecStartPost=-/bin/sh -c 'cd "` + data + `" 2>/dev/null && test -e standby.signal -a -e postmaster.pid || exit 0; \
  for i in $$(seq 300); do grep -q "^SigCgt:.*[13579bdf]$$" /proc/$$MAINPID/status; case $$? in \
  0) kill -HUP $$MAINPID; exit;; 2) exit;; esac; sleep 0.1; done'
`})
}

// WithDaemonReload returns the module for a drop-in that takes effect without a restart.
func WithDaemonReload(file modules.File) modules.Module { return resize.WithDaemonReload(file) }

const startTimeout = `# Patroni reports that it is ready only when etcd has a quorum.
TimeoutStartSec=infinity
`

var notifyType = regexp.MustCompile(`(?m)^\s*Type\s*=\s*notify`)

// isNotifyUnit reports whether the package's unit has Type=notify, as that of Patroni 4.1 does. It reads the file,
// because systemd may not have loaded it yet.
func isNotifyUnit(ctx context.Context, r modules.Reader) (bool, error) {
	for _, dir := range []string{"/usr/lib/systemd/system/", "/lib/systemd/system/"} {
		text, err := r.ReadFile(ctx, dir+Unit, 0)
		if !errors.Is(err, fs.ErrNotExist) {
			return notifyType.Match(text), err
		}
	}
	return false, nil
}

// Runs reports whether Patroni has started. The state "reloading" counts too: since Patroni 4.1.2, a reload leaves the
// unit in that state until the next HA loop.
func Runs(unit *modules.Unit) bool {
	return unit.ActiveState == "active" || unit.ActiveState == "reloading"
}

func dropIn(data string, container bool) modules.File {
	shield := "ProtectSystem=full\nProtectControlGroups=yes\n"
	if container {
		shield = ""
	}
	text := `# Written by pgrun.
[Unit]
After=network-online.target etcd.service
Wants=network-online.target
# Without its disk this member would look like a new one, and copy the leader.
RequiresMountsFor=` + data + `
StartLimitIntervalSec=0

[Service]
Restart=always
RestartSec=5
# The stop waits for PostgreSQL's last checkpoint; killed earlier, it would
# need a recovery.
TimeoutStopSec=300
LimitNOFILE=65536
LimitCORE=0
UMask=0077
NoNewPrivileges=yes
LockPersonality=yes
` + shield + `# The kernel takes a backend before it takes Patroni or the postmaster.
OOMScoreAdjust=-900
Environment=PG_OOM_ADJUST_FILE=/proc/self/oom_score_adj
Environment=PG_OOM_ADJUST_VALUE=0
`
	return modules.File{Path: dropInPath, Content: text, Attributes: modules.Root(0o644)}
}

//go:embed validate.py
var validation string

// Files returns Patroni's files that refer to PostgreSQL's data directory and binaries.
func Files() []string { return []string{Path, dropInPath} }

// Service returns Patroni's unit. A changed configuration or certificate is reloaded immediately. A changed unit file
// takes effect only when the "restart" action runs.
func Service() modules.Service {
	return modules.Service{
		Name: Unit, Restart: []string{dropInPath}, Deadline: 2 * time.Minute,
		Reload: []string{Path, pki.CertificatePath(Certificate), pki.CertificatePath(patroniCert), pki.AuthorityPath,
			logins.ServerCAPath},
	}
}

// File returns the module for the configuration file. [Step] writes the same file with a shorter diff.
func File(content []byte) modules.File {
	return modules.File{
		Path: Path, Content: string(content),
		Attributes: modules.Attributes{Owner: "root", Group: "postgres", Mode: 0o640},
		// The script reads the data directory, so it runs as postgres. -I keeps Python from loading modules from the current
		// directory or from the home directory of postgres.
		Validate:     []string{"/usr/bin/python3", "-I", "-c", validation, "{}"},
		ValidateUser: pgusers.Superuser,
	}
}

// Step returns a module that writes the configuration file but omits the bootstrap section from the diff. That section
// repeats the settings in etcd, so that any member can bootstrap the cluster again. Changes to those settings are
// already shown once for the whole cluster.
func Step(content []byte) modules.Module {
	file := File(content)
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := file.Check(ctx, r)
		if err != nil || change == nil || !bytes.HasPrefix(change.Before, []byte(Written)) {
			return change, err
		}
		write := change.Apply
		change.Apply = func(ctx context.Context, h modules.Host) error {
			_ = recordStartedEtcd(ctx, h) // without the record, a removal restarts Patroni to be sure
			return write(ctx, h)
		}
		change.Before = markMovedParameters(change.Before, change.After)
		change.Before, change.After = withoutBootstrap(change.Before), withoutBootstrap(change.After)
		if bytes.Equal(change.Before, change.After) {
			change.Before, change.After = nil, nil
			change.Summary = strings.Replace(change.Summary, "content differs", "the bootstrap settings differ", 1)
			if strings.Contains(change.Summary, "bootstrap") {
				change.Label.Reason = change.Summary
			}
		}
		return change, nil
	}}
}

func withoutBootstrap(text []byte) []byte {
	var kept []byte
	inside := false
	for line := range bytes.Lines(text) {
		if line[0] != ' ' {
			inside = bytes.HasPrefix(line, []byte("bootstrap:"))
		}
		if !inside {
			kept = append(kept, line...)
		}
	}
	return kept
}

// Written is the header of the files that pgrun wrote. The diff of any other file is not shown, since it may contain
// passwords that pgrun does not know.
const Written = "# Written by pgrun: a change made here is lost at its next run.\n"
