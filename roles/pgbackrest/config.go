package pgbackrest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/host/parallelism"
	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/backups/options"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	// configDir and lockDir apply to database hosts. Code for backup hosts uses layout.
	configDir  = "/etc/pgbackrest"
	fileHeader = "# Written by pgrun: a change made here is lost at its next run.\n"
	lockDir    = archive.Locks
)

// configFile builds a pgBackRest configuration file.
type configFile struct {
	strings.Builder
	options options.Sections
	isGuest bool
}

// String returns the file, with the user's options in place of the defaults.
func (f *configFile) String() string { return f.options.Merge(f.Builder.String(), f.isGuest) }

func (f *configFile) startSection(name string) { fmt.Fprintf(f, "\n[%s]\n", name) }

func (f *configFile) setOption(option string, value any) { fmt.Fprintf(f, "%s=%v\n", option, value) }

// sizing holds the values that depend on the host.
type sizing struct {
	processes int
	queueMB   int64
	cpus      int
	hasBlocks bool // backups are block incremental
}

// chooseProcesses returns the processes that the inventory sets for a command, or else automatic.
func (r *Role) chooseProcesses(command string, automatic int) int {
	return cmp.Or(r.Options.sections().FindProcesses(command), r.Processes, automatic)
}

// countRestoreProcesses returns the default for a replica's copy, and on a backup host for a restore test or a copy.
func countRestoreProcesses(host runner.Peer, cpus int) int {
	serving := []string{"balancers", "monitor"}
	if host.In(group) { // on a member, these are the rule, and have little to do while its PostgreSQL is down
		serving = append(serving, "etcd", "poolers")
	}
	if host.Guest() || len(host.GuestPackages(Name)) > 0 || slices.ContainsFunc(serving, host.In) {
		return parallelism.ForServingHost(cpus)
	}
	return parallelism.ForIdleHost(cpus)
}

// writeProcesses gives the commands that read a repository more processes than a backup has.
func (r *Role) writeProcesses(f *configFile, v *runner.View, cpus int) {
	f.startSection("global:restore")
	f.setOption("process-max", cmp.Or(r.Processes, countRestoreProcesses(v.Host, cpus)))
	f.startSection("global:archive-get")
	f.setOption("process-max", cmp.Or(r.Processes, min(max(parallelism.ForServingHost(cpus), 2), 8))) // for one replay
}

func (r *Role) renderConfig(v *runner.View, s sizing) string {
	f := &configFile{}
	f.WriteString(fileHeader)
	r.writeGlobal(f, v, s, layoutOf(v).lockPath())
	for _, p := range r.allRepos(v) {
		r.writeRepo(f, v, p)
	}
	if s.hasBlocks {
		for _, p := range r.backupTargets(v) {
			f.setOption(p.optionKey("block"), "y")
		}
	}
	r.writeTLSServer(f, v)
	if v.Host.In("postgres") && r.pushRepos(v) == nil {
		f.setOption("archive-async", "y")
		f.setOption("archive-push-queue-max", fmt.Sprintf("%dMiB", s.queueMB))
	}
	r.writeTimeouts(f, v)
	r.writeProcesses(f, v, s.cpus)
	f.startSection(v.Cluster)
	r.writePgHosts(f, v)
	return f.String()
}

// writeTimeouts sets how many seconds commands wait for an unreachable host. pgBackRest's default is one minute per
// attempt.
func (r *Role) writeTimeouts(f *configFile, v *runner.View) {
	wait := func(seconds int, commands ...string) {
		for _, command := range commands {
			f.startSection("global:" + command)
			f.setOption("io-timeout", seconds)
		}
	}
	if r.S3 != nil {
		// If the storage does not respond, a command fails only after nine times this timeout. Until then, the command blocks
		// all archiving, even if the inventory has been corrected. Backups use a longer timeout.
		wait(10, "archive-push", "archive-get")
	} else if v.Host.In("postgres") {
		// If a backup host loses power, archive-push fails after three times this timeout. With the default it hangs for ten
		// minutes, and the queue limit is not enforced meanwhile.
		wait(20, "archive-push")
	}
	if r.takesBackups(v) {
		wait(20, "backup", "check") // a backup tries each database host three times before it starts
	}
	if v.Host.In("postgres") && r.runsTLSServer(v) {
		// A backup's connections are idle while it waits for the archiver. It ends itself at a standstill.
		f.startSection("global:server")
		f.setOption("protocol-timeout", 7*24*60*60)
	}
}

// writeGlobal writes the options that all configurations share.
func (r *Role) writeGlobal(f *configFile, v *runner.View, s sizing, locks string) {
	f.options, f.isGuest = r.Options.sections(), v.Host.Guest()
	f.startSection("global")
	f.setOption("compress-type", "zst")
	f.setOption("lock-path", locks)
	f.setOption("log-level-console", "warn")
	if v.Host.Guest() { // the package's directories belong to the machine's owner; warnings go to journald
		f.setOption("log-level-file", "off")
		f.setOption("spool-path", layoutOf(v).spoolDir())
	} else {
		f.setOption("log-level-file", "info")
	}
	f.setOption("process-max", s.processes)
	f.setOption("start-fast", "y") // otherwise a backup waits for the next checkpoint
	// Detect a dead host after one minute. Otherwise its locks would be held for half an hour (protocol-timeout).
	f.setOption("tcp-keep-alive-idle", 30)
	f.setOption("tcp-keep-alive-interval", 10)
	f.setOption("tcp-keep-alive-count", 3)
}

// writeRepo writes the options that this host needs to access a repository.
func (r *Role) writeRepo(f *configFile, v *runner.View, p repository) {
	if p.host.Name != "" && p.host.Name != v.Host.Name {
		if !v.Host.In("postgres") {
			return // the repository is on another backup host
		}
		f.setOption(p.optionKey("host"), p.host.Address)
		r.writeTLS(f, v, p.optionKey("host"), hostInfoOf(p.host).Answers)
		return
	}
	switch {
	case p.host.Name != "":
		f.setOption(p.optionKey("path"), r.Folder)
	case p.s3:
		if hosts := v.Group(group); !v.Host.In("postgres") && hosts[0].Name != v.Host.Name {
			return
		}
		r.S3.writeOptions(f, v, p)
	default:
		f.setOption(p.optionKey("path"), r.SharedFolder)
	}
	if r.Encrypt {
		f.setOption(p.optionKey("cipher-type"), "aes-256-cbc")
		f.setOption(p.optionKey("cipher-pass"), r.choosePassword(p).Reveal())
	}
	f.setOption(p.optionKey("bundle"), "y") // otherwise each small file needs its own request
	unit, retention := "time", r.KeepDays
	if r.KeepFull > 0 {
		unit, retention = "count", r.KeepFull
	}
	f.setOption(p.optionKey("retention-full-type"), unit)
	f.setOption(p.optionKey("retention-full"), retention)
}

// writeTLS writes the TLS options that authenticate this host to another one.
func (r *Role) writeTLS(f *configFile, v *runner.View, prefix string, port int) {
	r.writeTLSWithCA(f, v, prefix, port, pki.FolderOf(v).Authority())
}

func (r *Role) writeTLSWithCA(f *configFile, v *runner.View, prefix string, port int, caPath string) {
	f.setOption(prefix+"-type", "tls")
	f.setOption(prefix+"-port", port)
	f.setOption(prefix+"-ca-file", caPath)
	f.setOption(prefix+"-cert-file", pki.FolderOf(v).Certificate(Name))
	f.setOption(prefix+"-key-file", pki.FolderOf(v).Key(Name))
}

// writeTLSServer writes the TLS server options. A database host accepts the hosts that take its backups, and a backup
// host accepts the hosts that archive WAL to it.
func (r *Role) writeTLSServer(f *configFile, v *runner.View) {
	if !r.runsTLSServer(v) {
		return
	}
	f.setOption("tls-server-address", v.Host.Address)
	f.setOption("tls-server-port", r.Port)
	f.setOption("tls-server-ca-file", clientCAPath(v))
	f.setOption("tls-server-cert-file", pki.FolderOf(v).Certificate(Name))
	f.setOption("tls-server-key-file", pki.FolderOf(v).Key(Name))
	from := v.Group(group)
	if v.Host.In(group) || len(from) == 0 {
		from = v.Group("postgres")
	}
	if v.Host.In(group) {
		from = append(from, v.Partner().Group("postgres")...)
	}
	for _, p := range from {
		if p.Name != v.Host.Name {
			f.setOption("tls-server-auth", pki.CommonName(p.Name)+"="+v.Cluster)
		}
	}
}

// writePgHosts writes the PostgreSQL servers that this host can back up: the local one first, then the others if this
// host takes the backups.
func (r *Role) writePgHosts(f *configFile, v *runner.View) {
	number := 0
	set := func(option string, value any) { f.setOption(fmt.Sprintf("pg%d-%s", number, option), value) }
	add := func(p runner.Peer) {
		number++
		m := hostInfoOf(p)
		set("path", m.Data)
		set("port", m.Port)
		set("socket-path", m.Socket)
		set("user", pgusers.Superuser)
	}
	if v.Host.In("postgres") {
		add(v.Host)
	}
	if !r.takesBackups(v) || !r.runsTLSServer(v) {
		return
	}
	for _, p := range v.Group("postgres") {
		// A backup from a delayed replica would have to wait for its replay.
		if p.Name != v.Host.Name && rest.Delay(p) == 0 && !p.Parked {
			add(p)
			set("host", p.Address)
			r.writeTLS(f, v, fmt.Sprintf("pg%d-host", number), hostInfoOf(p).Answers)
		}
	}
}
