package pgbackrest

import (
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/runner"
)

// repository is one of the places where backups and WAL are kept. Its number is the same on
// all hosts of the cluster: they name it to each other.
type repository struct {
	number int
	host   runner.Peer // of the group backup; the zero Peer for S3 and a shared folder
	s3     bool
	dir    string // where this host keeps its mark
}

// String names the repository in messages.
func (p repository) String() string {
	switch {
	case p.host.Name != "":
		return "the repository on " + p.host.Name
	case p.s3:
		return "the repository in S3"
	}
	return "the repository in the shared folder"
}

// name is the repository's for as long as it exists. Its number changes with the inventory.
func (p repository) name() string {
	switch {
	case p.host.Name != "":
		return p.host.Name
	case p.s3:
		return "s3"
	}
	return "folder"
}

// key returns an option of the repository: repo1-path.
func (p repository) key(option string) string { return fmt.Sprintf("repo%d-%s", p.number, option) }

// repositories returns those of the cluster.
func (r *Role) repositories(v *runner.View) []repository {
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

// filled returns the repositories that get their backups from this host: its own, and on the
// first backup host the one in S3. Without backup hosts, the leader fills all of them.
func (r *Role) filled(v *runner.View) []repository {
	hosts := v.Group(group)
	return slices.DeleteFunc(r.repositories(v), func(p repository) bool {
		switch {
		case len(hosts) == 0:
			return !v.Host.In("postgres")
		case p.host.Name != "":
			return p.host.Name != v.Host.Name
		}
		return hosts[0].Name != v.Host.Name
	})
}

// fills reports whether backups are taken by this host, or by it and other members when they
// lead.
func (r *Role) fills(v *runner.View) bool { return v.Host.In(group) || len(r.filled(v)) > 0 }

// forVerbs describes a repository to the verbs that archive WAL.
func (r *Role) forVerbs(p repository) archive.Repository {
	at := archive.Repository{Number: p.number, Name: p.name(), Hosted: p.host.Name != ""}
	if at.Hosted {
		at.Host, at.Port = fmt.Sprint(p.host.Address), fmt.Sprint(told(p.host).Answers)
	} else if p.s3 {
		at.Host, at.Port = r.S3.server()
	}
	return at
}
