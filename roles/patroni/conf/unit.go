// Package conf has Patroni's unit and its configuration file on this host.
package conf

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
)

const (
	// Unit is the name of Patroni's unit.
	Unit = "patroni.service"
	// Path is where the configuration is.
	Path       = "/etc/patroni/config.yml"
	dropInPath = "/etc/systemd/system/patroni.service.d/pgrun.conf"
	// Certificate is the purpose of PostgreSQL's certificate.
	Certificate = "postgres"
	// between is that of Patroni's own.
	between = "patroni"
)

// DropIn is added to the package's unit, so that upgrades of that unit still take
// effect. data is PGDATA.
//
// PostgreSQL runs below Patroni, with whatever archive commands, extensions and
// programs it was given. So this unit is protected less than others. PrivateTmp
// would hide sockets in /tmp and files that people exchange with COPY. ProtectHome
// would hide data and keys of backups. RestrictSUIDSGID and RestrictNamespaces
// would break commands that copy modes or use containers. In a container that may
// not mount, a unit with ProtectSystem does not start.
func DropIn(data string, container bool) modules.Module {
	file := dropIn(data, container)
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		waits, err := notifies(ctx, r)
		if err != nil {
			return nil, err
		}
		wanted := file
		if waits { // other units do without, since a changed drop-in makes a restart due
			wanted.Content += startTimeout
		}
		return wanted.Check(ctx, r)
	}}
}

const startTimeout = `# Patroni reports that it is ready only when etcd has a quorum.
TimeoutStartSec=infinity
`

var notifyType = regexp.MustCompile(`(?m)^\s*Type\s*=\s*notify`)

// notifies reports whether the package's unit has systemd wait until Patroni is ready, as that of
// Patroni 4.1 does. It reads the file, which systemd may not have loaded yet.
func notifies(ctx context.Context, r modules.Reader) (bool, error) {
	for _, folder := range []string{"/usr/lib/systemd/system/", "/lib/systemd/system/"} {
		text, err := r.ReadFile(ctx, folder+Unit, 0)
		if !errors.Is(err, fs.ErrNotExist) {
			return notifyType.Match(text), err
		}
	}
	return false, nil
}

// Runs reports whether Patroni has started. From version 4.1.2 on, its unit is reloading from a
// reload until its next loop.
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

// Files are those of Patroni that name the data and the programs of PostgreSQL.
func Files() []string { return []string{Path, dropInPath} }

// Service returns Patroni's unit. A changed configuration is reloaded at once, and with
// it the certificates, where there are any; a changed unit waits for the action restart.
func Service() modules.Service {
	return modules.Service{
		Name: Unit, Restart: []string{dropInPath}, Deadline: 2 * time.Minute,
		Reload: []string{Path, pki.CertificatePath(Certificate), pki.CertificatePath(between), pki.AuthorityPath},
	}
}

// File is the configuration. Step writes it with a shorter diff.
func File(content []byte) modules.File {
	return modules.File{
		Path: Path, Content: string(content),
		Attributes: modules.Attributes{Owner: "root", Group: "postgres", Mode: 0o640},
		// The script reads the data folder, so it runs as postgres. It loads no
		// module from the current folder or from that user's home.
		Validate:     []string{"/usr/bin/python3", "-I", "-c", validation, "{}"},
		ValidateUser: postgres.Superuser,
	}
}

// Step writes the configuration, and leaves the section bootstrap out of its diff.
// Every member has this section, so that any of them can create the cluster again. Its
// settings are in etcd too, and their diff is shown once there, not once for every
// member.
func Step(content []byte) modules.Module {
	file := File(content)
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := file.Check(ctx, r)
		if err != nil || change == nil || !bytes.HasPrefix(change.Before, []byte(Written)) {
			return change, err
		}
		change.Before, change.After = withoutBootstrap(change.Before), withoutBootstrap(change.After)
		if bytes.Equal(change.Before, change.After) {
			change.Before, change.After = nil, nil
			change.Summary = strings.Replace(change.Summary, "content differs", "what a new cluster would begin with differs", 1)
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

// Written marks the files that pgrun wrote. A file that somebody else wrote may
// contain passwords that pgrun does not know, so its diff is not shown.
const Written = "# Written by pgrun: a change made here is lost at its next run.\n"
