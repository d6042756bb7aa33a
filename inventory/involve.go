package inventory

import (
	"slices"

	"github.com/pgrun/pgrun/config"
)

// varsFile is a file of variables.
type varsFile struct {
	path  string
	hosts func() []*Host // that get them
	read  bool           // false: it could not be
}

// Involve says which hosts a run is about. From then on nothing is said of the variables
// of others: they may be another program's, and encrypted for it.
func (i *Inventory) Involve(hosts []*Host, p *config.Problems) {
	i.involved = setOf(hosts)
	p.Absorb(&config.Error{Problems: i.setAside})
	i.setAside = nil
	i.forgetOthers(func(h *Host) bool { return i.involved[h] || i.tasked[h] }, p)
}

// forgetOthers removes what was said of the files of variables that no chosen host gets, and returns their paths.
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

// Involved reports whether a run is about a host.
func (i *Inventory) Involved(h *Host) bool { return i.involved == nil || i.involved[h] }

// Unread returns a file with variables of pgrun's hosts that could not be read, "" for none. A
// run that is not about those hosts goes on without it.
func (i *Inventory) Unread() string {
	for _, file := range i.files {
		if !file.read && slices.ContainsFunc(file.hosts(), i.InKnownGroup) {
			return file.path
		}
	}
	return ""
}
