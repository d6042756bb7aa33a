package cis

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/internal/hardening"
	"github.com/pgrun/pgrun/runner"
)

var (
	passwordInProfile     = regexp.MustCompile(`(?m)^[^#\n]*PGPASSWORD`)
	passwordInEnvironment = regexp.MustCompile(`(^|\x00)PGPASSWORD=`)
	passwordInService     = regexp.MustCompile(`(?m)^\s*password\s*=`)
	passwordInArguments   = regexp.MustCompile(
		`postgres(ql)?://[^:@/\x00]*:[^@/\x00]+@|(psql|pg_\w+|postgres(ql)?:|dbname=).*[\x00 ?&]password=`)
	umaskLine      = regexp.MustCompile(`(?mi)^\s*umask\s+([0-7]+)`)
	lockedAccount  = regexp.MustCompile(`(?m)^postgres:[!*]`)
	nonCommentLine = regexp.MustCompile(`(?m)^\s*[^#\s]`)
)

// files reads for one check, and remembers the first error: a check that could not read everything has not passed.
type files struct {
	modules.Reader
	err error
}

func (f *files) noteError(err error) {
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if f.err == nil {
		f.err = err
	}
}

// readText returns "" for what is not a regular file: its owner could point a link at anything.
func (f *files) readText(ctx context.Context, name string) string {
	stat, err := f.Lstat(ctx, name)
	if f.noteError(err); stat == nil || !stat.Mode.IsRegular() {
		return ""
	}
	text, err := f.ReadFile(ctx, name, modules.MaxFile)
	f.noteError(err)
	return string(text)
}

func (f *files) listDir(ctx context.Context, dir string) (paths []string) {
	names, err := f.ReadDir(ctx, dir)
	f.noteError(err)
	for _, name := range names {
		paths = append(paths, path.Join(dir, name))
	}
	return paths
}

// listInHomes returns the paths of files in the home of a user, or of all users for "".
func (f *files) listInHomes(ctx context.Context, user string, names ...string) (paths []string) {
	var homes []string
	if user == "" {
		homes = f.listDir(ctx, "/home") // users of a directory service are not in /etc/passwd
	}
	for _, a := range userdb.ParsePasswd([]byte(f.readText(ctx, "/etc/passwd"))) {
		if (user == "" || a.Name == user) && !slices.Contains(homes, a.Home) {
			homes = append(homes, a.Home)
		}
	}
	for _, home := range homes {
		if dir, _ := f.Lstat(ctx, home); dir == nil || !dir.Mode.IsDir() {
			continue
		}
		for _, name := range names {
			paths = append(paths, path.Join(home, name))
		}
	}
	return paths
}

func (f *files) keepMatching(ctx context.Context, pattern *regexp.Regexp, paths []string) []string {
	return slices.DeleteFunc(paths, func(name string) bool { return !pattern.MatchString(f.readText(ctx, name)) })
}

// listProfiles returns what a login shell reads, in its order.
func (f *files) listProfiles(ctx context.Context, user string) []string {
	return slices.Concat([]string{"/etc/login.defs", "/etc/environment", "/etc/profile", "/etc/bash.bashrc"},
		f.listDir(ctx, "/etc/profile.d"),
		f.listInHomes(ctx, user, ".profile", ".bash_profile", ".bashrc", ".zprofile", ".zshrc"))
}

// listProcesses names the processes whose file in /proc matches, and never quotes that file.
func (f *files) listProcesses(ctx context.Context, file string, pattern *regexp.Regexp) (found []string) {
	for _, dir := range f.listDir(ctx, "/proc") {
		if strings.Trim(path.Base(dir), "0123456789") != "" {
			continue
		}
		text, _ := f.ReadFile(ctx, dir+"/"+file, modules.MaxFile) // it may have exited, or be the kernel's
		if pattern.MatchString(string(text)) {
			name, _ := f.ReadFile(ctx, dir+"/comm", 0)
			found = append(found, fmt.Sprintf("%s (pid %s)", strings.TrimSpace(string(name)), path.Base(dir)))
		}
	}
	return found
}

// conclude ends a check.
func (f *files) conclude(r audit.Result) audit.Result {
	err := f.err
	if f.err = nil; r.State != audit.Passed {
		return r
	}
	if err != nil {
		return audit.Failed(r.ID, err)
	}
	return r
}

func auditHost(ctx context.Context, o *runner.Observer) []audit.Result {
	f := &files{Reader: o}
	forbid := func(id, what string, found []string) audit.Result {
		return f.conclude(audit.JudgeList(id, what, found))
	}
	return []audit.Result{
		auditUnit(ctx, o),
		forbid("1.6", "profiles that have it", f.keepMatching(ctx, passwordInProfile, f.listProfiles(ctx, ""))),
		forbid("1.7", "processes that have it", f.listProcesses(ctx, "environ", passwordInEnvironment)),
		f.conclude(f.auditUmask(ctx)),
		auditMode(ctx, o, "2.2", fmt.Sprintf("/usr/share/postgresql/%d/extension", member.Major(o.View)), "root", 0o755),
		forbid("2.3", "history files", f.keepMatching(ctx, nonCommentLine, f.listInHomes(ctx, "", ".psql_history"))),
		forbid("2.4", "files that have one", f.keepMatching(ctx, passwordInService,
			append(f.listInHomes(ctx, "", ".pg_service.conf"), "/etc/postgresql-common/pg_service.conf"))),
		forbid("4.1", "passwords and SSH keys", f.listLogins(ctx)),
		forbid("5.1", "processes that have one", f.listProcesses(ctx, "cmdline", passwordInArguments)),
		f.conclude(f.auditFIPS(ctx)),
	}
}

func auditUnit(ctx context.Context, o *runner.Observer) audit.Result {
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil {
		return audit.Failed("1.3", err)
	}
	return audit.Judge("1.3", unit.UnitFileState == "enabled", "%s is %q", conf.Unit, unit.UnitFileState)
}

func (f *files) auditUmask(ctx context.Context) audit.Result {
	r := audit.Judge("2.1", false, "no profile sets a umask")
	for _, name := range f.listProfiles(ctx, pgusers.Superuser) {
		for _, found := range umaskLine.FindAllStringSubmatch(f.readText(ctx, name), -1) {
			r = audit.Judge("2.1", strings.HasSuffix(found[1], "77"), "umask %s, from %s", found[1], name)
		}
	}
	return r
}

func (f *files) listLogins(ctx context.Context) []string {
	found := f.keepMatching(ctx, nonCommentLine, f.listInHomes(ctx, pgusers.Superuser, ".ssh/authorized_keys"))
	if !lockedAccount.MatchString(f.readText(ctx, "/etc/shadow")) {
		return append(found, "its password is not locked in /etc/shadow")
	}
	return found
}

func (f *files) auditFIPS(ctx context.Context) audit.Result {
	if strings.TrimSpace(f.readText(ctx, "/proc/sys/crypto/fips_enabled")) == "1" {
		return audit.Judge("6.7", true, "crypto.fips_enabled is 1")
	}
	return audit.Judge("6.7", false, "crypto.fips_enabled is not 1")
}

func auditMode(ctx context.Context, r modules.Reader, id, name, owner string, allowed fs.FileMode) audit.Result {
	stat, err := r.Lstat(ctx, name)
	if err != nil {
		return audit.Failed(id, err)
	}
	return audit.Judge(id, stat.Owner == owner && stat.Mode.Perm()&^allowed == 0, "%s belongs to %s, with mode %04o",
		name, stat.Owner, uint32(stat.Mode.Perm()))
}

func (s server) auditFiles(ctx context.Context, o *runner.Observer) []audit.Result {
	logs := s.judge("3.1.6", s.Settings["log_file_mode"] == "0600", "log_file_mode")
	for _, file := range hardening.ListLogs(ctx, o, s.Settings["log_directory"], s.Settings["log_filename"]) {
		if logs.State == audit.Passed && file.Mode != 0o600 {
			logs = audit.Judge("3.1.6", false, "%s has mode %04o", file.Path, uint32(file.Mode))
		}
	}
	data := s.Settings["data_directory"]
	return []audit.Result{
		logs, auditMode(ctx, o, "1.4", data, pgusers.Superuser, 0o700), auditWALDisk(ctx, o, data),
		auditMode(ctx, o, "2.5", s.Settings["hba_file"], pgusers.Superuser, 0o640),
	}
}

func auditWALDisk(ctx context.Context, r modules.Reader, data string) audit.Result {
	devices, err := r.Query(ctx, modules.Command{Argv: []string{"stat", "-L", "-c", "%d", data, data + "/pg_wal"}})
	if err != nil {
		return audit.Failed("1.4.4", err)
	}
	if len(slices.Compact(strings.Fields(string(devices.Stdout)))) == 2 {
		return audit.Judge("1.4.4", true, "pg_wal is on another file system than the data")
	}
	return audit.Judge("1.4.4", false, "pg_wal is on the data's file system")
}
