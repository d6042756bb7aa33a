package inventory

import (
	"slices"

	"github.com/pgrun/pgrun/config"
)

// varsFile is a file of variables.
type varsFile struct {
	path  string
	hosts func() []*Host // returns the hosts that get these variables
	read  bool           // false if reading failed
}

// Involve sets the hosts that take part in a run. Problems in the variables of other hosts are then no longer reported.
// Those variables may belong to another tool, and may be encrypted with a password that pgrun does not have.
func (i *Inventory) Involve(hosts []*Host, p *config.Problems) {
	i.involved = setOf(hosts)
	p.Absorb(&config.Error{Problems: i.setAside})
	i.setAside = nil
	i.forgetOthers(func(h *Host) bool { return i.involved[h] || i.tasked[h] }, p)
}

// forgetOthers drops the problems found in variable files that none of the chosen hosts uses. It returns the paths of
// those files.
func (i *Inventory) forgetOthers(chosen func(*Host) bool, p *config.Problems) map[string]bool {
	others := map[string]bool{}
	for _, file := range i.files {
		switch about := len(i.Hosts) == 0 || i.unlisted || slices.ContainsFunc(file.hosts(), chosen); {
		case !about:
			p.Forget(file.path)
			others[file.path] = true
		case !file.read:
			i.broken = true
			p.Explain("")
		}
	}
	return others
}

// Involved reports whether a host takes part in the run.
func (i *Inventory) Involved(h *Host) bool { return i.involved == nil || i.involved[h] }

// Unread returns the path of an unreadable variable file that applies to a host in one of pgrun's groups, such as
// postgres or etcd. It returns "" if there is no such file.
func (i *Inventory) Unread() string {
	for _, file := range i.files {
		if !file.read && slices.ContainsFunc(file.hosts(), i.InKnownGroup) {
			return file.path
		}
	}
	return ""
}
