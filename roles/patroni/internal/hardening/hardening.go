// Package hardening is the part of cluster.hardening that depends on the host: the socket, the log files, the umask
// of postgres, and pg_hba.conf.
package hardening

import (
	"cmp"
	"context"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/logging"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// The files that hardening adds to a host.
const (
	ProfilePath = "/etc/profile.d/pgrun-postgres.sh"
	ACLPath     = "/etc/tmpfiles.d/pgrun-socket.conf"
)

// Profile sets the umask in login shells of postgres. Patroni's unit has its own.
const Profile = `# Written by pgrun.
if [ "$(id -un)" = postgres ]; then
  umask 077
fi
`

const (
	socketMode = "unix_socket_permissions"
	logMode    = "log_file_mode"
)

// Settings returns the settings for the member's own configuration. In etcd they would also reach members that the
// run has not prepared for them.
func Settings(v *runner.View) map[string]string {
	if !cluster.IsHardened(v.Host) {
		return nil
	}
	pg, set := runner.Section[*postgres.Role](v), map[string]string{}
	// A local rule is there for system users that pgrun does not know.
	if !slices.ContainsFunc(pg.HBA, func(r postgres.Rule) bool { return r.Type == "local" && r.Method != "reject" }) {
		set[socketMode] = "0770"
	}
	// The forwarder reads through the group. If it ran as postgres, a superuser could stop it.
	if !logging.IsForwarding(v.Host) {
		set[logMode] = "0600"
	}
	for name := range pg.Parameters {
		delete(set, strings.ToLower(name))
	}
	return set
}

// RequireTLS turns those of pgrun's rules that admit somebody over TCP into hostssl rules, if clients need TLS too.
func RequireTLS(v *runner.View, rules ...string) []string {
	if !cluster.IsHardened(v.Host) || runner.Section[*pki.Role](v).HostRule() != "hostssl" {
		return rules
	}
	rules = slices.Clone(rules)
	for i, rule := range rules {
		if tail, isHost := strings.CutPrefix(rule, "host "); isHost && !strings.HasSuffix(rule, " reject") {
			rules[i] = "hostssl " + tail
		}
	}
	return rules
}

// Ensure prepares the host for [Settings], or removes what an earlier run has added.
func Ensure(ctx context.Context, t *runner.Target) error {
	if cluster.IsHardened(t.Host) {
		profile := modules.File{Path: ProfilePath, Content: Profile, Attributes: modules.Root(0o644)}
		return t.Ensure(ctx, append([]modules.Module{profile, logModeStep(t.View)}, socketSteps(t.View)...)...)
	}
	profile, err := modules.Lookup(ctx, t, ProfilePath)
	if profile == nil {
		return err
	}
	t.Warn("without cluster.hardening, pgrun does not give the schema public back to every role. " +
		"To do that, connect to each database, and run `GRANT USAGE ON SCHEMA public TO PUBLIC`")
	// The ACL stays until the next boot, or for good if postgres.parameters keeps the socket closed.
	steps := append(socketSteps(t.View), logModeStep(t.View), modules.File{Path: ProfilePath, Absent: true})
	return t.Ensure(ctx, steps...)
}

// logModeStep gives existing log files the mode of new ones. PostgreSQL reuses them each week, with their old mode.
func logModeStep(v *runner.View) modules.Module {
	set, _ := runner.Section[*postgres.Role](v).Settings()
	number, _ := strconv.ParseUint(cmp.Or(Settings(v)[logMode], set[logMode]), 0, 9) // PostgreSQL has checked it
	mode := fs.FileMode(number) | 0o600
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		var wrong []string
		for _, file := range ListLogs(ctx, r, set["log_directory"], set["log_filename"]) {
			if file.Mode != mode {
				wrong = append(wrong, file.Path)
			}
		}
		if len(wrong) == 0 {
			return nil, nil
		}
		octal := "0" + strconv.FormatUint(uint64(mode), 8)
		// Not as root: postgres could replace a file with a link.
		chmod := modules.Command{Argv: append([]string{"chmod", octal, "--"}, wrong...), User: pgusers.Superuser}
		apply := func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, chmod)
			return err
		}
		return &modules.Change{Summary: "not all have " + octal, Apply: apply,
			Label: modules.VerbUpdate.Of("the mode of PostgreSQL's log files to " + octal)}, nil
	}
	return modules.Func{Name: "mode of PostgreSQL's log files", Find: find}
}

// Log is one of PostgreSQL's log files.
type Log struct {
	Path string
	Mode fs.FileMode
}

// ListLogs returns the files for these values of log_directory and log_filename. It ignores a directory within the
// data directory, which nobody else can enter.
func ListLogs(ctx context.Context, r modules.Reader, dir, pattern string) (logs []Log) {
	if !path.IsAbs(dir) {
		return nil
	}
	prefix, _, _ := strings.Cut(strings.TrimSuffix(pattern, ".log"), "%")
	names, _ := r.ReadDir(ctx, dir) // a new host has none
	for _, name := range names {
		file, _ := r.Lstat(ctx, path.Join(dir, name))
		if file != nil && file.Mode.IsRegular() && file.Owner == pgusers.Superuser && strings.HasPrefix(name, prefix) {
			logs = append(logs, Log{path.Join(dir, name), file.Mode.Perm()})
		}
	}
	return logs
}

// ValidatePassword reports a password of Patroni's that passwordcheck rejects. Patroni sets it in plain text, and would
// fail to bootstrap the cluster.
func ValidatePassword(v *runner.View, key, role, password string) {
	if !cluster.IsHardened(v.Host) || password == "" {
		return
	}
	isLetter := func(c rune) bool { return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' }
	isMixed := strings.ContainsFunc(password, isLetter) && strings.TrimFunc(password, isLetter) != ""
	if !isMixed || strings.Contains(password, role) {
		v.Problem(key, "with cluster.hardening, passwordcheck requires both letters and other characters, and rejects "+
			"the role's name in it: generate one with `openssl rand -hex 24`")
	}
}
