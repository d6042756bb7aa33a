// Package pgbackrest keeps backups of a cluster, and its WAL, outside the database hosts.
//
// Each host of the group backup has a repository and takes the backups for it, from a replica
// where there is one. PostgreSQL archives its WAL there from the first segment on. The hosts
// speak TLS with the certificates of the cluster; nobody has an SSH key of another. Without
// such a host, the leader takes the backups, and the repository is in S3 or in a folder that
// all database hosts share.
package pgbackrest

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry.
const Name = "pgbackrest"

// group is that of the hosts with a repository.
const group = runner.Backups

// Role is the section pgbackrest.
type Role struct {
	// The password by which all repositories are encrypted (AES-256). Nobody can read a
	// backup without it, so keep a copy outside the cluster. It cannot change while a
	// repository exists. Required, unless encrypt is false.
	CipherPass config.Secret `yaml:"cipher_pass"`
	// Whether the repositories are encrypted.
	Encrypt bool `yaml:"encrypt"`
	// How many days back the cluster can be restored. Older backups are deleted when there is
	// a newer full backup of at least this age.
	KeepDays int `yaml:"keep_days"`
	// The folder of the repository on the hosts of the group backup. It should be on a disk
	// of its own.
	Folder string `yaml:"folder" config:"folder"`
	// A repository in storage that speaks the protocol of Amazon S3, besides those on hosts of
	// the group backup, or in place of them.
	S3 *S3 `yaml:"s3"`
	// A folder for the repository that all database hosts have mounted, as of NFS. It is for
	// clusters without a host in the group backup.
	SharedFolder string `yaml:"shared_folder" config:"folder"`
	// When backups are taken.
	Schedule Schedule `yaml:"schedule"`
	// The TCP port at which pgBackRest answers on database and backup hosts. The default is
	// pgBackRest's own.
	Port int `yaml:"port"`
	// How much WAL, in MiB, may wait on the leader while a repository cannot be reached, or takes
	// WAL more slowly than it is written. Above this limit, WAL is dropped for that repository, so
	// that the disk does not fill up. A repository that takes WAL again has until twice the limit,
	// if the disk has room. If less than 5 % of the disk is free, and less than 10 GiB, all WAL that
	// waits is dropped once some of it has waited for ten minutes. Until the next backup, a restore
	// from that repository cannot go past the dropped WAL, and `pgrun status` says so. WAL is also
	// missing there if another member becomes the leader while the repository cannot be reached.
	// Other repositories get all WAL. The default, 0, is between an eighth and a quarter of the disk.
	QueueMaxMB int `yaml:"queue_max_mb"`
	// How many processes compress and copy at a time. 0, the default, is a quarter of the
	// host's processors, from 1 to 4, so that the database has the others.
	Processes int `yaml:"processes"`
}

// Schedule has a time for each kind of backup, as systemd's timers take it; "" is never.
// Times are those of the host's time zone.
type Schedule struct {
	// All of the data.
	Full string `yaml:"full"`
	// What has changed since the last full backup.
	Diff string `yaml:"diff"`
	// What has changed since the last backup of any kind.
	Incr string `yaml:"incr"`
	// A trial: the newest backup is restored on the backup host, started and checked.
	Trial string `yaml:"trial"`
}

// New returns the section with its defaults.
func New() runner.Role {
	return &Role{
		Encrypt: true, KeepDays: 14, Folder: "/var/lib/pgbackrest", Port: 8432,
		Schedule: Schedule{Full: "Sun 01:00", Diff: "Mon..Sat 01:00", Trial: "Sun 06:00"},
	}
}

// BaseRole has built-in playbooks run the role without a section too.
func (*Role) BaseRole() {}

// Wanted reports whether the host has a part in the backups of its cluster.
func (r *Role) Wanted(v *runner.View) bool {
	return v.Host.In(group) || v.Host.In("postgres") && len(r.repositories(v)) > 0
}

// member is what a database host tells those that take the backups.
type member struct {
	Data    string `json:"data"`
	Socket  string `json:"socket"`
	Port    int    `json:"port"`    // of PostgreSQL
	Answers int    `json:"answers"` // the port of pgBackRest
	Version int    `json:"version"` // of PostgreSQL
	S3      string `json:"s3"`      // the repository there, "" for none
	// WAL is the folder of postgres.wal_dir, and Tablespaces are those of postgres.tablespaces.
	WAL         string   `json:"wal,omitempty"`
	Tablespaces []string `json:"tablespaces,omitempty"`
	Bucket      *place   `json:"bucket,omitempty"` // for a standby cluster
}

// Publish tells where the data is on a database host, where pgBackRest answers, and the repository in S3.
func (r *Role) Publish(v *runner.View) any {
	m := member{Answers: r.Port, Version: runner.Section[*cluster.Role](v).PostgresVersion, S3: r.S3.String()}
	if v.Host.In("postgres") {
		pg := runner.Section[*postgres.Role](v)
		paths := pg.Paths(m.Version, v.Cluster)
		m.Data, m.Socket, m.Port = paths.Data, paths.Socket, pg.Port
		m.WAL, m.Tablespaces = paths.WAL, pg.Locations()
	}
	if v.Partner().Name != "" {
		m.Bucket = r.S3.place()
	}
	return m
}

func told(p runner.Peer) member {
	m, _ := runner.Published[member](p, Name)
	return m
}

// Claims returns what pgBackRest has on the host.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !r.Wanted(v) {
		return runner.Claims{}
	}
	claims := runner.Claims{Packages: packages(v).Names}
	if r.answers(v) {
		from := []string{group}
		if v.Host.In(group) || v.Size(group) == 0 {
			from = []string{"postgres"}
		}
		l := layoutOf(v)
		claims.Units = []string{l.unit()}
		claims.Ports = []runner.Port{{Number: r.Port, Key: "port", What: "pgBackRest", Unit: l.unit(), Groups: from}}
		claims.Certificates = []runner.Certificate{{Purpose: Name, Owner: l.User(), Client: true, AddressAsName: true}}
	}
	if v.Host.In(group) {
		claims.Folders = []string{r.Folder}
		for i := range claims.Ports {
			claims.Ports[i].Networks = v.Partner().Networks("postgres")
		}
	}
	if r.fills(v) {
		claims.Backups = r.Schedule.backups()
	}
	if v.Host.In("postgres") {
		claims.Archive = &runner.Archive{Push: walPath + " push %p", Get: walPath + ` get %f "%p"`, Copy: copyPath, Inherit: inheritedPath, Vacant: vacantPath}
	}
	return claims
}

// answers reports whether other hosts connect to pgBackRest here. Database hosts do so only to back
// up a replica, for which strangers must not get in.
func (r *Role) answers(v *runner.View) bool {
	certificates := runner.Section[*pki.Role](v)
	return certificates.On() && (v.Size(group) > 0 || v.Size("postgres") > 1 && certificates.Own())
}

// Installation returns pgBackRest's packages, unless somebody else's configuration is there, or they
// are too old for pgrun or for the bucket.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	if r.answers(o.View) {
		if err := r.service(o.View).RefuseOld(ctx, o); err != nil {
			return nil, err
		}
	}
	if err := r.S3.refuseComing(ctx, o); err != nil {
		return nil, err
	}
	return packages(o.View), refuseForeign(ctx, o)
}

// packages are pgBackRest's. A backup host tries its backups with PostgreSQL's server, which
// does not run there otherwise.
func packages(v *runner.View) apt.Packages {
	names := []string{"pgbackrest"}
	p := apt.Packages{Hold: true, Services: []string{"pgbackrest", "postgresql"}}
	if !v.Host.In("postgres") {
		server := (&postgres.Role{}).Install(runner.Section[*cluster.Role](v).PostgresVersion)
		names, p.Preseed = append(names, server.Names...), server.Preseed
	}
	for _, name := range append(names, v.Host.GuestPackages(Name)...) {
		if !slices.Contains(p.Names, name) {
			p.Names = append(p.Names, name)
		}
	}
	return p
}
