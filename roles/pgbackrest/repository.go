package pgbackrest

import (
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/runner"
)

// repository is a location for backups and WAL. Its number is the same on all hosts of the cluster, because the hosts
// identify a repository to each other by number.
type repository struct {
	number int
	host   runner.Peer // the backup host; the zero Peer for S3 or a shared directory
	s3     bool
	dir    string // where this host keeps the marker file
}

// String names the repository in messages.
func (p repository) String() string {
	switch {
	case p.host.Name != "":
		return "the repository on " + p.host.Name
	case p.s3:
		return "the repository in S3"
	}
	return "the repository in the shared directory"
}

// stableName returns a permanent name for the repository. Its number, by contrast, can change with the inventory.
func (p repository) stableName() string {
	switch {
	case p.host.Name != "":
		return p.host.Name
	case p.s3:
		return "s3"
	}
	return "folder"
}

// optionKey returns the name of a repository option, such as repo1-path.
func (p repository) optionKey(option string) string {
	return fmt.Sprintf("repo%d-%s", p.number, option)
}

func (r *Role) allRepos(v *runner.View) []repository {
	var list []repository
	dir := layoutOf(v).Dir()
	for _, p := range v.Group(group) {
		list = append(list, repository{number: len(list) + 1, dir: dir, host: p})
	}
	if r.S3 != nil {
		list = append(list, repository{number: len(list) + 1, dir: dir, s3: true})
	}
	if r.SharedFolder != "" {
		list = append(list, repository{number: len(list) + 1, dir: dir})
	}
	return list
}

// backupTargets returns the repositories that this host writes backups to. A backup host writes to its local
// repository, and the first backup host also writes to S3. Without backup hosts, the leader writes to all repositories.
func (r *Role) backupTargets(v *runner.View) []repository {
	hosts := v.Group(group)
	return slices.DeleteFunc(r.allRepos(v), func(p repository) bool {
		switch {
		case len(hosts) == 0:
			return !v.Host.In("postgres")
		case p.host.Name != "":
			return p.host.Name != v.Host.Name
		}
		return hosts[0].Name != v.Host.Name
	})
}

// takesBackups reports whether this host takes backups, either always or while it is the leader.
func (r *Role) takesBackups(v *runner.View) bool {
	return v.Host.In(group) || len(r.backupTargets(v)) > 0
}

// helperRepo converts p to the type used by the helper commands that archive WAL.
func (r *Role) helperRepo(p repository) archive.Repository {
	at := archive.Repository{Number: p.number, Name: p.stableName(), Hosted: p.host.Name != "",
		Guest: p.host.Guest()}
	if at.Hosted {
		at.Host, at.Port = fmt.Sprint(p.host.Address), fmt.Sprint(hostInfoOf(p.host).Answers)
	} else if p.s3 {
		at.Host, at.Port = r.S3.hostPort()
	}
	return at
}
