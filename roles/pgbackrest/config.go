package pgbackrest

import (
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	// configDir and lockDir are those of database hosts. Code for backup hosts uses layout.
	configDir = "/etc/pgbackrest"
	written   = "# Written by pgrun: a change made here is lost at its next run.\n"
	lockDir   = archive.Locks
)

// file is a configuration of pgBackRest.
type file struct{ strings.Builder }

func (f *file) section(name string) { fmt.Fprintf(f, "\n[%s]\n", name) }

func (f *file) set(option string, value any) { fmt.Fprintf(f, "%s=%v\n", option, value) }

// size is what settings follow from.
type size struct {
	processes int
	queueMB   int64
}

// configuration returns the configuration of a host.
func (r *Role) configuration(v *runner.View, s size) string {
	f := &file{}
	f.WriteString(written)
	r.global(f, v, s, layoutOf(v).locks())
	for _, p := range r.repositories(v) {
		r.describe(f, v, p)
	}
	r.server(f, v)
	if v.Host.In("postgres") && r.pushes(v) == nil {
		f.set("archive-async", "y")
		f.set("archive-push-queue-max", fmt.Sprintf("%dMiB", s.queueMB))
	}
	r.patience(f, v)
	f.section(v.Cluster)
	r.servers(f, v)
	return f.String()
}

// patience has for how many seconds commands wait for a host that is gone. The default is a minute for each try.
func (r *Role) patience(f *file, v *runner.View) {
	wait := func(seconds int, commands ...string) {
		for _, command := range commands {
			f.section("global:" + command)
			f.set("io-timeout", seconds)
		}
	}
	if r.S3 != nil {
		// Where storage does not answer, a command ends after nine times this. Until then nobody
		// else can archive, also when the inventory has been corrected. Backups are more patient.
		wait(10, "archive-push", "archive-get")
	} else if v.Host.In("postgres") {
		// If a backup host loses power, a command that sends WAL to it ends after three times this. With
		// the default it hangs for ten minutes, in which nobody looks at the limit to what waits.
		wait(20, "archive-push")
	}
	if r.fills(v) {
		wait(20, "backup", "check") // each backup asks all database hosts three times before it begins
	}
}

// global has what is the same everywhere.
func (r *Role) global(f *file, v *runner.View, s size, locks string) {
	f.section("global")
	f.set("compress-type", "zst")
	f.set("lock-path", locks)
	f.set("log-level-console", "warn")
	if v.Host.Guest() { // the folders of the package are the owner's; warnings are in the journal
		f.set("log-level-file", "off")
		f.set("spool-path", layoutOf(v).spool())
	} else {
		f.set("log-level-file", "info")
	}
	f.set("process-max", s.processes)
	f.set("start-fast", "y") // otherwise a backup waits for the next checkpoint
	// A host that is gone is noticed after a minute. Otherwise what it had locked would stay so
	// for half an hour (protocol-timeout).
	f.set("tcp-keep-alive-idle", 30)
	f.set("tcp-keep-alive-interval", 10)
	f.set("tcp-keep-alive-count", 3)
}

// describe has how this host reaches a repository.
func (r *Role) describe(f *file, v *runner.View, p repository) {
	if p.host.Name != "" && p.host.Name != v.Host.Name {
		if !v.Host.In("postgres") {
			return // another backup host has it
		}
		f.set(p.key("host"), p.host.Address)
		r.tls(f, v, p.key("host"), told(p.host).Answers)
		return
	}
	switch {
	case p.host.Name != "":
		f.set(p.key("path"), r.Folder)
	case p.s3:
		if hosts := v.Group(group); !v.Host.In("postgres") && hosts[0].Name != v.Host.Name {
			return
		}
		r.S3.describe(f, v, p)
	default:
		f.set(p.key("path"), r.SharedFolder)
	}
	if r.Encrypt {
		f.set(p.key("cipher-type"), "aes-256-cbc")
		f.set(p.key("cipher-pass"), r.CipherPass.Reveal())
	}
	f.set(p.key("bundle"), "y") // many small files would take a request each
	f.set(p.key("retention-full-type"), "time")
	f.set(p.key("retention-full"), r.KeepDays)
}

// tls has how this host shows who it is to another one.
func (r *Role) tls(f *file, v *runner.View, prefix string, port int) {
	r.tlsBy(f, v, prefix, port, pki.FolderOf(v).Authority())
}

func (r *Role) tlsBy(f *file, v *runner.View, prefix string, port int, authority string) {
	f.set(prefix+"-type", "tls")
	f.set(prefix+"-port", port)
	f.set(prefix+"-ca-file", authority)
	f.set(prefix+"-cert-file", pki.FolderOf(v).Certificate(Name))
	f.set(prefix+"-key-file", pki.FolderOf(v).Key(Name))
}

// server has who may connect to this host: on a database host those that take its backups, on
// a backup host those that archive.
func (r *Role) server(f *file, v *runner.View) {
	if !r.answers(v) {
		return
	}
	f.set("tls-server-address", v.Host.Address)
	f.set("tls-server-port", r.Port)
	f.set("tls-server-ca-file", clientAuthority(v))
	f.set("tls-server-cert-file", pki.FolderOf(v).Certificate(Name))
	f.set("tls-server-key-file", pki.FolderOf(v).Key(Name))
	from := v.Group(group)
	if v.Host.In(group) || len(from) == 0 {
		from = v.Group("postgres")
	}
	if v.Host.In(group) {
		from = append(from, v.Partner().Group("postgres")...)
	}
	for _, p := range from {
		if p.Name != v.Host.Name {
			f.set("tls-server-auth", pki.CommonName(p.Name)+"="+v.Cluster)
		}
	}
}

// servers has the PostgreSQL servers that this host can back up: its own first, and the others
// where it takes the backups.
func (r *Role) servers(f *file, v *runner.View) {
	number := 0
	set := func(option string, value any) { f.set(fmt.Sprintf("pg%d-%s", number, option), value) }
	add := func(p runner.Peer) {
		number++
		m := told(p)
		set("path", m.Data)
		set("port", m.Port)
		set("socket-path", m.Socket)
		set("user", postgres.Superuser)
	}
	if v.Host.In("postgres") {
		add(v.Host)
	}
	if !r.fills(v) || !r.answers(v) {
		return
	}
	for _, p := range v.Group("postgres") {
		// A backup would wait for the replay of a delayed replica.
		if p.Name != v.Host.Name && rest.Delay(p) == 0 && !p.Parked {
			add(p)
			set("host", p.Address)
			r.tls(f, v, fmt.Sprintf("pg%d-host", number), told(p).Answers)
		}
	}
}
