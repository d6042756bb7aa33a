// Package pgbackrest stores a cluster's backups and WAL outside the database hosts.
//
// Each host in the backup group has a repository and takes the backups for it, from a replica if there is one.
// PostgreSQL archives its WAL there, starting with the first segment. The hosts connect over TLS with the cluster's
// certificates and need no SSH keys for each other. Without a backup host, the leader takes the backups, and the
// repository is in S3 or in a directory that all database hosts share.
package pgbackrest

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/backups/options"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry.
const Name = "pgbackrest"

// group is the inventory group of the hosts that have a repository.
const group = runner.Backups

const defaultPort = 8432

// Role is the pgbackrest section of the inventory.
type Role struct {
	// The password that encrypts the repositories (AES-256). Backups cannot be read without it, so keep a copy outside the
	// cluster. It cannot change for an existing repository. To give a backup host's repository its own, set this for that
	// host. Required, unless encrypt is false, or the only repository is in S3 and has its own.
	CipherPass config.Secret `yaml:"cipher_pass"`
	// Whether the repositories are encrypted.
	Encrypt bool `yaml:"encrypt"`
	// How many days back the cluster can be restored. An older backup is deleted once a later full backup has reached this
	// age.
	KeepDays int `yaml:"keep_days"`
	// How many full backups each repository keeps, in place of keep_days. Older ones are deleted after the next backup,
	// with those that depend on them and their WAL. One that you take by hand counts too, and the disk must hold one more
	// while it is taken. The default, 0, keeps backups by age.
	KeepFull int `yaml:"keep_full" excludes:"keep_days"`
	// The directory of the repository on the hosts of the backup group. It should be on a separate disk.
	Folder string `yaml:"folder" config:"folder"`
	// A repository in S3-compatible storage, in addition to or instead of those on the hosts of the backup group.
	S3 *S3 `yaml:"s3"`
	// A directory for the repository that all database hosts have mounted, for example over NFS. It is for clusters
	// without a host in the backup group.
	SharedFolder string `yaml:"shared_folder" config:"folder"`
	// When backups are taken.
	Schedule Schedule `yaml:"schedule"`
	// The TCP port that pgBackRest listens on, on database and backup hosts. The default is pgBackRest's own.
	Port int `yaml:"port"`
	// How much WAL, in MiB, may queue on the leader while a repository is unreachable or too slow. Above this limit, WAL
	// is dropped for that repository so that the disk does not fill up. Once a repository accepts WAL again, its queue may
	// grow to twice the limit if the disk has room. If free space is below both 5 % and 10 GiB, the whole queue is dropped
	// as soon as any WAL has waited for ten minutes. Until the next backup, a restore from the affected repository cannot
	// go past the dropped WAL, and `pgrun status` reports this. An unreachable repository also misses WAL if the leader
	// changes during the outage. Other repositories get all WAL. The default, 0, selects a limit between an eighth and a
	// quarter of the disk, or the default of max_slot_wal_keep_size if that is more.
	QueueMaxMB int `yaml:"queue_max_mb"`
	// How many processes compress and copy in parallel, in backups, restores and archiving. With the default, 0, a backup
	// uses a quarter of the host's CPUs (1 to 4), which leaves the rest for the database. A restore uses all of them, or
	// half on a host that serves meanwhile. process-max in options sets the number for one command.
	Processes int `yaml:"processes"`
	// Further pgBackRest options by command, such as `backup: {compress-level: 6}`. They replace pgrun's defaults. A list
	// repeats an option. Write repo-NAME without a number: it applies to each repository. Options that pgrun owns are
	// refused, and so are those that the host's pgBackRest does not know.
	Options *Options `yaml:"options"`
}

// Schedule has a systemd calendar expression for each backup type; "" means never. Times are in the host's time zone.
type Schedule struct {
	// A full backup, of all data.
	Full string `yaml:"full"`
	// A differential backup, of the changes since the last full backup.
	Diff string `yaml:"diff"`
	// An incremental backup, of the changes since the last backup of any type.
	Incr string `yaml:"incr"`
	// A restore test: the newest backup is restored on the backup host, started and checked.
	Trial string `yaml:"trial"`
}

// New returns the pgbackrest role with its default settings.
func New() runner.Role {
	return &Role{
		Encrypt: true, KeepDays: 14, Folder: "/var/lib/pgbackrest", Port: defaultPort,
		Schedule: defaultSchedule(),
	}
}

// BaseRole makes the built-in playbooks run the role even if the inventory has no section for it.
func (*Role) BaseRole() {}

// Wanted reports whether the host takes part in its cluster's backups.
func (r *Role) Wanted(v *runner.View) bool {
	return v.Host.In(group) || v.Host.In("postgres") && len(r.allRepos(v)) > 0
}

// hostInfo is what a database host publishes for the hosts that take the backups.
type hostInfo struct {
	options.Published
	Data    string `json:"data"`
	Socket  string `json:"socket"`
	Port    int    `json:"port"`    // of PostgreSQL
	Answers int    `json:"answers"` // pgBackRest's port
	Version int    `json:"version"` // of PostgreSQL
	S3      string `json:"s3"`      // the S3 repository, or ""
	// WAL is the directory under postgres.wal_dir. Tablespaces are the directories of postgres.tablespaces.
	WAL         string          `json:"wal,omitempty"`
	Tablespaces []string        `json:"tablespaces,omitempty"`
	Bucket      *bucketLocation `json:"bucket,omitempty"`   // for a standby cluster
	Packages    []string        `json:"packages,omitempty"` // postgres.packages
}

// Publish returns a database host's data paths, pgBackRest's port and the S3 repository.
func (r *Role) Publish(v *runner.View) any {
	m := hostInfo{Answers: r.Port, Version: runner.Section[*cluster.Role](v).PostgresVersion, S3: r.S3.String()}
	if v.Host.In("postgres") {
		pg := runner.Section[*postgres.Role](v)
		paths := pg.Paths(m.Version, v.Cluster)
		m.Data, m.Socket, m.Port = paths.Data, paths.Socket, pg.Port
		m.RestoreProcesses = r.chooseProcesses("restore", 0)
		m.WAL, m.Tablespaces, m.Packages = paths.WAL, pg.Locations(), pg.Packages
	}
	if v.Partner().Name != "" {
		m.Bucket = r.S3.toLocation()
	}
	return m
}

func hostInfoOf(p runner.Peer) hostInfo {
	m, _ := runner.Published[hostInfo](p, Name)
	return m
}

// Claims returns the host resources that pgBackRest uses.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !r.Wanted(v) {
		return runner.Claims{}
	}
	claims := runner.Claims{Packages: aptPackages(v).Names}
	if r.runsTLSServer(v) {
		from := []string{group}
		if v.Host.In(group) || v.Size(group) == 0 {
			from = []string{"postgres"}
		}
		l := layoutOf(v)
		claims.Units = []string{l.serverUnit()}
		claims.Ports = []runner.Port{{Number: r.Port, Key: "port", What: "pgBackRest", Unit: l.serverUnit(), Groups: from}}
		claims.Certificates = []runner.Certificate{{Purpose: Name, Owner: l.User(), Client: true, AddressAsName: true}}
	}
	if v.Host.In(group) {
		claims.Folders = []string{r.Folder}
		for i := range claims.Ports {
			claims.Ports[i].Networks = v.Partner().Networks("postgres")
		}
	}
	if r.takesBackups(v) {
		claims.Backups = r.Schedule.backupCalendars()
	}
	if v.Host.In("postgres") {
		claims.Archive = &runner.Archive{Push: walPath + " push %p", Get: walPath + ` get %f "%p"`, Copy: copyPath, Inherit: inheritedPath, Vacant: vacantPath}
	}
	return claims
}

// runsTLSServer reports whether this host runs pgBackRest's TLS server, which other hosts connect to.
func (r *Role) runsTLSServer(v *runner.View) bool {
	certificates := runner.Section[*pki.Role](v)
	// Without a backup host, the server's only use is to take backups from a replica. In that case, run it only if the CA
	// is dedicated to this cluster, so that no other host has a valid certificate.
	return certificates.On() && (v.Size(group) > 0 || v.Size("postgres") > 1 && certificates.Own())
}

// Installation returns pgBackRest's packages. It refuses if the host has a configuration that pgrun did not write, or
// if the pgBackRest version is too old for pgrun or for the S3 bucket's name.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	if r.runsTLSServer(o.View) {
		if err := r.serviceSpec(o.View).RefuseOld(ctx, o); err != nil {
			return nil, err
		}
	}
	if err := r.S3.precheckCandidateVersion(ctx, o); err != nil {
		return nil, err
	}
	return aptPackages(o.View), refuseForeignConfig(ctx, o)
}

// aptPackages returns pgBackRest's packages. A backup host also gets the PostgreSQL server and its extensions, for
// restore tests and copies.
func aptPackages(v *runner.View) apt.Packages {
	names := []string{"pgbackrest"}
	p := apt.Packages{Hold: true, Services: []string{"pgbackrest", "postgresql"}}
	if !v.Host.In("postgres") {
		server := (&postgres.Role{Packages: extensionPackages(v)}).Install(runner.Section[*cluster.Role](v).PostgresVersion)
		names, p.Preseed, p.Optional = append(names, server.Names...), server.Preseed, server.Optional
	}
	for _, name := range append(names, v.Host.GuestPackages(Name)...) {
		if !slices.Contains(p.Names, name) {
			p.Names = append(p.Names, name)
		}
	}
	return p
}

// extensionPackages returns postgres.packages for a backup host: its own if it has that key, else the database hosts'.
// A guest has only its own, since the machine's owner installs what it claims, and claims cannot depend on other hosts.
func extensionPackages(v *runner.View) []string {
	if own := runner.Section[*postgres.Role](v).Packages; own != nil || v.Host.Guest() {
		return own
	}
	return memberPackages(v)
}

// memberPackages returns postgres.packages of all database hosts.
func memberPackages(v *runner.View) []string {
	var names []string
	for p := range v.Each("postgres") {
		names = append(names, hostInfoOf(p).Packages...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// warnOfGuestPackages warns if copies on a guest would lack the cluster's extensions.
func warnOfGuestPackages(v *runner.View) {
	if !v.Host.Guest() || extensionPackages(v) != nil {
		return
	}
	if names := memberPackages(v); len(names) > 0 {
		v.Warning("", "copies on %s lack %s, because it is a guest: set postgres.packages for that host too",
			v.Host.Name, strings.Join(names, ", "))
	}
}
